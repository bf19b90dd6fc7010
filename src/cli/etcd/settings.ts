import { readFile } from 'node:fs/promises';
import { parse } from 'yaml';
import { z } from 'zod';
import { describeSystemError, errorMessage } from '../../runtime/errors.js';
import { decodeText, notUnicode } from '../../runtime/text.js';
import { wrongUsage } from '../errors.js';
import { isKnown, isOff, isSwitch, mappedFlags, refusedFlags, replacementOf } from './flag-table.js';

function parseSwitch(text: string): boolean {
  if (/^(true|t|1|yes|y|on)$/i.test(text)) return true;
  if (/^(false|f|0|no|n|off)$/i.test(text)) return false;
  throw new RangeError('Expected true or false');
}

/** The settings of etcd by the names of their flags. An empty value counts as absent. All methods throw `CommandFailure`. */
export class Settings {
  /** The settings that do not apply as given, each with what holds instead. It grows as the settings are read. */
  readonly replaced = new Map<string, string>();

  /** @param unknown variables and keys of the file, which are no error in etcd */
  constructor(
    private readonly values: ReadonlyMap<string, string>,
    readonly unknown: readonly string[] = [],
  ) {
    for (const [name, value] of values) {
      const remedy = refusedFlags.get(name);
      if (remedy !== undefined && !isOff(name, value))
        throw wrongUsage(`--${name} is not supported: ${remedy}`);
      const instead = replacementOf(name);
      if (instead !== undefined && value !== '') this.replaced.set(name, instead);
    }
  }

  /** Whether a setting is present, with an empty value. */
  isEmpty(name: string): boolean {
    return this.values.get(name) === '';
  }

  text(name: string): string | undefined {
    const text = this.values.get(name);
    return text === '' ? undefined : text;
  }

  parsed<Value>(name: string, parseText: (text: string) => Value): Value | undefined {
    const text = this.text(name);
    try {
      return text === undefined ? undefined : parseText(text);
    } catch (error) {
      throw wrongUsage(`invalid value ${JSON.stringify(text)} for --${name}: ${errorMessage(error)}`);
    }
  }

  list<Value>(name: string, parseItem: (text: string) => Value): Value[] | undefined {
    return this.parsed(name, (text) =>
      [...new Set(text.split(',').map((item) => item.trim()))].map(parseItem),
    );
  }

  isOn(name: string): boolean {
    return this.parsed(name, parseSwitch) ?? false;
  }
}

/** Parses as Go does: one dash or two, and the value after `=` or in the next argument. */
function parseFlags(commandLine: readonly string[]): Map<string, string> {
  const values = new Map<string, string>();
  const rest = [...commandLine];
  for (let word = rest.shift(); word !== undefined; word = rest.shift()) {
    const [, name, attached] = /^--?([^=]+)(?:=(.*))?$/s.exec(word) ?? [];
    if (word === 'gateway' || word === 'grpc-proxy')
      throw wrongUsage(`etcd ${word} is not supported: point the clients at the members`);
    if (name === undefined) throw wrongUsage(`unexpected argument ${JSON.stringify(word)}`);
    if (!isKnown(name)) throw wrongUsage(`unknown flag --${name}`);
    // The groups of ignored flags have both kinds.
    const standsAlone = isSwitch(name) || (!mappedFlags.has(name) && /^--?[a-z]/.test(rest[0] ?? '-end'));
    const value = attached ?? (standsAlone ? 'true' : rest.shift());
    if (value === undefined) throw wrongUsage(`--${name} needs a value`);
    values.set(name, value);
  }
  return values;
}

interface Section {
  readonly [key: string]: string | null | string[] | Section;
}

const section: z.ZodType<Section> = z.lazy(() =>
  z.record(z.string(), z.union([z.string(), z.null(), z.array(z.string()), section])),
);

/** Lists the values by their paths, such as `a.b`. As in etcd, the case of a key does not matter. */
const flattened = (content: Section, prefix = ''): [path: string, text: string][] =>
  Object.entries(content).flatMap(([key, given]): [string, string][] => {
    const path = prefix + key.toLowerCase();
    if (given === null) return [];
    if (typeof given === 'string') return [[path, given]];
    return Array.isArray(given) ? [[path, given.join(',')]] : flattened(given, `${path}.`);
  });

/** The flag for a path in the file. */
function flagAt(path: string): string {
  // etcd has no key for a revocation list, but accepts the name of its field in Go.
  const [, side, key] =
    /^(client|peer)-transport-security\.(.+)$/.exec(
      path.replace(/tlsinfo\.crlfile$/, '-transport-security.crl-file'),
    ) ?? [];
  if (key === undefined) return path.replace(/^discovery-config\./, 'discovery-');
  if (key.startsWith('allowed-')) return `${side}-cert-${key}`;
  return side === 'peer' || key === 'crl-file' ? `${side}-${key}` : key;
}

async function fromFile(path: string): Promise<Settings> {
  let content: unknown;
  try {
    // Every value stays text, so that a name such as 007 is not changed.
    content = parse(decodeText(await readFile(path)), {
      schema: 'failsafe',
      customTags: ['null'],
      merge: true,
      logLevel: 'error',
    });
  } catch (error) {
    throw wrongUsage(`${path}: ${describeSystemError(error).split('\n')[0]}`);
  }
  const { data, error } = section.safeParse(content);
  if (data === undefined)
    throw wrongUsage(
      `${[path, ...(error.issues[0]?.path ?? [])].join(': ')}: expected settings of the form "name: value"`,
    );
  const entries = flattened(data)
    .filter(([key, text]) => text !== '' || key === 'auth-token')
    // etcd reads the settings of TLS only from their sections, so a key of the same name outside must not override them.
    .sort(([one], [other]) => Number(one.includes('.')) - Number(other.includes('.')))
    .map(([key, text]): [string, string] => [
      flagAt(key),
      key.endsWith('notify-interval') && /^[\d.]+(e\+?\d+)?$/.test(text) ? `${Number(text)}ns` : text,
    ]);
  for (const [name, text] of entries)
    if (isKnown(name) && !text.isWellFormed()) throw wrongUsage(`${path}: ${name}: ${notUnicode}`);
  const unknown = entries.map(([name]) => name).filter((name) => !isKnown(name));
  if (unknown.includes('client-cert-allowed-cn'))
    throw wrongUsage(`${path}: allowed-cn is not supported for clients; enable authentication instead`);
  return new Settings(new Map(entries.filter(([name]) => isKnown(name))), unknown);
}

/** As in etcd, a configuration file replaces all flags and variables. @throws CommandFailure */
export async function readSettings(
  commandLine: readonly string[],
  environment: NodeJS.ProcessEnv,
): Promise<Settings> {
  const values = parseFlags(commandLine);
  const version = new Settings(new Map([['version', values.get('version') ?? '']]));
  if (version.isOn('version')) return version;
  const path = values.get('config-file') ?? environment['ETCD_CONFIG_FILE'] ?? '';
  if (path !== '') return fromFile(path);
  const unknown: string[] = [];
  for (const [variable, text = ''] of Object.entries(environment)) {
    // Images use ETCD_VERSION for other purposes.
    if (!variable.startsWith('ETCD_') || text === '' || variable === 'ETCD_VERSION') continue;
    const name = variable.slice('ETCD_'.length).toLowerCase().replaceAll('_', '-');
    if (values.has(name)) throw wrongUsage(`${variable} conflicts with --${name}; set only one of them`);
    if (isKnown(name)) values.set(name, text);
    else unknown.push(variable);
  }
  return new Settings(values, unknown);
}
