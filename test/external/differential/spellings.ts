// Generates ways to write the settings of one member of etcd. Many are wrong; etcd decides which. All addresses are on this machine.

/** Settings by the names of their flags. */
type Values = Readonly<Record<string, string>>;

export interface Spelling {
  readonly name: string;
  /** The settings that it is about, if it is generated from their values. */
  readonly values?: Values;
  readonly flags: readonly string[];
  readonly variables?: Values;
  readonly file?: string;
}

/** What a member may use. */
export interface Place {
  readonly directory: string;
  readonly ports: readonly number[];
  readonly cert: string;
  readonly key: string;
  readonly ca: string;
}

const entries = (values: Values): [name: string, value: string][] => Object.entries(values);
const asFlags = (values: Values): string[] => entries(values).map(([name, value]) => `--${name}=${value}`);
const asYaml = (values: Values): string =>
  entries(values)
    .map(([name, value]) => `${name}: ${value}\n`)
    .join('');
const mapValues = (values: Values, change: (value: string) => string): Values =>
  Object.fromEntries(entries(values).map(([name, value]) => [name, change(value)]));
const asVariables = (values: Values): Values =>
  Object.fromEntries(
    entries(values).map(([name, value]) => [`ETCD_${name.toUpperCase().replaceAll('-', '_')}`, value]),
  );

/** Each form in which some settings can be given, beside the usual ones. */
function forms(usual: Values, values: Values): Spelling[] {
  const all = { ...usual, ...values };
  const name = JSON.stringify(values);
  const quoted = mapValues(values, (value) => JSON.stringify(value));
  return [
    { name: `flags ${name}`, flags: asFlags(all) },
    { name: `words ${name}`, flags: entries(all).flatMap(([flag, value]) => [`-${flag}`, value]) },
    { name: `variables ${name}`, flags: [], variables: asVariables(all) },
    { name: `file ${name}`, flags: [], file: asYaml(all) },
    { name: `quoted in a file ${name}`, flags: [], file: asYaml({ ...usual, ...quoted }) },
  ].map((spelling) => ({ ...spelling, values }));
}

function numbers(value: number): string[] {
  const [octal, hex] = [value.toString(8), value.toString(16)];
  const digits = String(value);
  return [
    ...[
      digits,
      `+${digits}`,
      `-${digits}`,
      `${digits}.0`,
      value.toExponential(),
      digits.replace(/^./, '$&_'),
    ],
    ...[`0${octal}`, `0o${octal}`, `0_${octal}`, `+0${octal}`, `0b${value.toString(2)}`],
    ...[`0x${hex}`, `0X${hex.toUpperCase()}`, `0x_${hex}`, `+0x${hex}`, `-0x${hex}`, `00${digits}9`],
  ];
}

const durations = [
  ...['90s', '+90s', '1m30s', '30s1m', '1.5m', '.5h', '2.m', '090s', '90000ms', '90000000us', '1h0m0s'],
  ...['90000000µs', '90000000μs', '90000000000ns', '90000000000', '9e+10', '90_000_000_000', '0x14f46b0400'],
];
const noDurations = ['0', '+0', '-0', '0s', '-1s', '-1', '-1h30m'];
const switches = 'true True TRUE t T 1 y Yes on ON false False FALSE f F 0 n No off OFF'.split(' ');

function urls(port: number, otherPort: number): string[] {
  const [url, other] = [`http://127.0.0.1:${port}`, `http://127.0.0.1:${otherPort}`];
  return [
    ...[` ${url} `, `${url}\n`, `${url},`, `${url}/`, `${url}?`, `${url}?a=b`, `${url}#a`, url.toUpperCase()],
    ...[`http://127.0.0.1:0${port}`, `http://localhost:${port}`, `http://me@127.0.0.1:${port}`],
    ...[`${url},${url}`, `${url},${url.toUpperCase()}`, `${other},${url}`, `${url}, ${other}`],
  ];
}

// A setting that etcd does not log is given together with a witness: one of the same type that it logs.
const countWitness = 'snapshot-count';
const durationWitness = 'corrupt-check-time';
const switchWitness = 'pre-vote';

function* settings({ directory, ports, cert, key, ca }: Place): Generator<Values> {
  const [client = 0, peer = 0, spare = 0, otherSpare = 0] = ports;
  const peerUrl = `http://127.0.0.1:${peer}`;
  for (const value of numbers(3000)) {
    for (const name of ['election-timeout', 'quota-backend-bytes', 'max-request-bytes'])
      yield { [name]: value };
    yield { 'max-txn-ops': value, 'auth-token-ttl': value, [countWitness]: value };
  }
  for (const value of numbers(12)) yield { 'bcrypt-cost': value, [countWitness]: value };
  const timed = ['watch-progress-notify-interval', 'grpc-keepalive-interval', 'grpc-keepalive-timeout'];
  for (const value of durations)
    yield Object.fromEntries([...timed, durationWitness].map((name) => [name, value]));
  for (const value of noDurations) for (const name of timed) yield { [name]: value };
  for (const value of switches) {
    yield { 'enable-grpc-gateway': value, [switchWitness]: value };
    yield { 'force-new-cluster': value };
  }
  for (const value of ['5', '+5', '010', '0', '+0', '-0', '0h', '90m', '+90m', '1.5h', '-1h'])
    for (const mode of ['periodic', 'revision'])
      yield { 'auto-compaction-retention': value, 'auto-compaction-mode': mode };
  for (const value of urls(client, spare)) {
    yield { 'listen-client-urls': value };
    yield { 'advertise-client-urls': value };
  }
  for (const value of urls(spare, otherSpare)) yield { 'listen-metrics-urls': value };
  for (const value of urls(peer, spare)) {
    yield { 'listen-peer-urls': value };
    const cluster = value.replaceAll(/(?<=^|,)(?!$)/g, 'a=');
    yield { 'initial-advertise-peer-urls': value, 'initial-cluster': cluster };
  }
  for (const scheme of ['unix:', 'unix://', 'UNIX://']) {
    const socket = `${scheme}${directory}/socket`;
    yield { 'listen-client-urls': socket, 'advertise-client-urls': socket };
  }
  const [own, other] = [`a=${peerUrl}`, `b=http://127.0.0.1:${spare}`];
  for (const cluster of [
    ...[`,${own}`, `${own},,${other},`, `${other},${own}`, `${own}, ${other}`, `${own},\n${other}`, '', ','],
    ...[`${own},${other.slice(1)}`, 'default=http://localhost:2380'],
  ])
    yield { 'initial-cluster': cluster };
  for (const name of ['A', '007', 'a b', ' a', 'a ', 'ä', 'a.b', 'a#b', 'a:b', 'true'])
    yield { name, 'initial-cluster': `${name}=${peerUrl}` };
  for (const value of ['', '*', '*,localhost', 'localhost,*']) yield { 'host-whitelist': value };
  for (const value of ['simple', 'simple,a=b', '']) yield { 'auth-token': value };
  const suite = 'TLS_ECDHE_ECDSA_WITH_CHACHA20_POLY1305';
  for (const value of [suite, `${suite}_SHA256`, `${suite},${suite}`, 'TLS_AES_128_GCM_SHA256', `[${suite}]`])
    yield { 'cipher-suites': value };
  const https = { 'listen-client-urls': `https://127.0.0.1:${client}`, 'cert-file': cert, 'key-file': key };
  for (const value of switches) yield { ...https, 'trusted-ca-file': ca, 'client-cert-auth': value };
}

function files(usual: Values, { ports, cert, key, ca }: Place): Record<string, string> {
  const text = asYaml(usual);
  const without = (name: string): string => text.replace(new RegExp(`^${name}:.*\n`, 'm'), '');
  const rest = without('initial-cluster');
  const own = usual['initial-cluster'];
  const other = `b=http://127.0.0.1:${ports[2]}`;
  const https = text.replace('listen-client-urls: http', '$&s');
  const section = `client-transport-security:\n  cert-file: ${cert}\n  key-file: ${key}\n`;
  const json = { ...usual, 'election-timeout': 2000 };
  const added = [
    ...['version: 3', 'version: 1', 'config-file: other', 'proxy: off', 'proxy: false', 'discovery:'],
    ...['auto-tls: true', 'peer-auto-tls: true', 'client-crl-file: a', 'peer-client-cert-file: a'],
    ...['other: [{ a: 1 }, [2], ~]', 'other: { 1: a, true: b }', 'other: !tag a', 'other: 2001-01-01'],
    ...['log-outputs: [stderr]', 'log-outputs:\n- stderr', 'cipher-suites: []', 'cipher-suites: [\n]'],
    ...['socket-options: { reuse-port: true }', 'client-transport-security:', 'peer-transport-security: {}'],
    ...['max-request-bytes: ~', 'max-request-bytes: !!int "3000"', 'max-request-bytes:\t3000\t# a'],
    ...['max-request-bytes: 3000\nmax-request-bytes: 4000', 'max-request-bytes: 3000\nmax-request-bytes:'],
    ...[
      'max-request-bytes: 3000\nMax-Request-Bytes: 4000',
      'Max-Request-Bytes: 4000',
      'max_request_bytes: 3000',
    ],
    ...['other: &a 3000\nmax-request-bytes: *a', 'other: &a { max-request-bytes: 3000 }\n<<: *a'],
    ...['"max-request-bytes" : 3000', '? max-request-bytes\n: 3000', 'max-request-bytes:\n  3000'],
    ...['---', '...', '---\nmax-request-bytes: 3000', '---\n[', '\t', '\t# a', 'other: "a"# b'],
  ];
  return {
    ...Object.fromEntries(added.map((lines) => [lines, `${text}${lines}\n`])),
    JSON: JSON.stringify(json),
    'JSON with tabs': JSON.stringify(json, undefined, '\t'),
    CRLF: text.replaceAll('\n', '\r\n'),
    CR: text.replaceAll('\n', '\r'),
    'a byte order mark': `\ufeff${text}`,
    'a directive': `%YAML 1.1\n---\n${text}`,
    indented: text.replaceAll(/^/gm, '  '),
    folded: `${rest}initial-cluster: >-\n  ${own},\n  ${other}\n`,
    literal: `${rest}initial-cluster: |\n  ${own},\n  ${other}\n`,
    continued: `${rest}initial-cluster: ${own},\n  ${other}\n`,
    'continued in quotes': `${rest}initial-cluster: "${own},\\\n  ${other}"\n`,
    'a section': `${https}${section}  trusted-ca-file: ${ca}\n  client-cert-auth: yes\n`,
    'a repeated section': `${https}${section}  trusted-ca-file: ${ca}\n${section}`,
    'a key outside its section': `${https}${section}cert-file: other\n`,
  };
}

/** @param help the output of `etcd --help` */
export function spellings(place: Place, help: string): Spelling[] {
  const [client, peer] = place.ports.map((port) => `http://127.0.0.1:${port}`);
  const usual: Values = {
    name: 'a',
    'data-dir': `${place.directory}/data`,
    'listen-client-urls': `${client}`,
    'advertise-client-urls': `${client}`,
    'listen-peer-urls': `${peer}`,
    'initial-advertise-peer-urls': `${peer}`,
    'initial-cluster': `a=${peer}`,
    'election-timeout': '2000',
  };
  const defaults = Array.from(help.matchAll(/^ {2}--([a-z\d-]+) ?'?(.*?)'?$/gm))
    .map(([, name = '', value = '']): [string, string] => [name, value])
    .filter(([name]) => !(name in usual));
  // Tracing would connect to a collector, and Synod rejects automatic TLS.
  const bare = defaults
    .filter(([name, value]) => /^(true|false)$/.test(value) && !/tracing|auto-tls/.test(name))
    .map(([name]) => `--${name}`);
  const words = ['--', '-v', '--vv=2', '--force', '--snapshot=false', '--peer-election-timeout=1'];
  const variables = ['ETCD_max_request_bytes', 'ETCD_MAX-REQUEST-BYTES', 'ETCD_VERSION', 'ETCD_PORT'];
  const flags = asFlags(usual);
  return [
    ...Array.from(settings(place)).flatMap((values) => forms(usual, values)),
    ...defaults.flatMap(([name, value]) => forms(usual, { [name]: value })),
    ...words.map((word) => ({ name: word, flags: [...flags, word] })),
    ...bare.map((word) => ({ name: word, flags: [word, '--pre-vote', ...flags] })),
    { name: 'a repeated flag', flags: ['--name=b', `--listen-client-urls=${peer}`, ...flags] },
    ...variables.map((name) => ({ name, flags, variables: { [name]: '3000' } })),
    ...entries(files(usual, place)).map(([name, file]) => ({ name: `file: ${name}`, flags: [], file })),
  ];
}
