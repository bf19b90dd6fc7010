import { expect } from 'chai';
import { existsSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { userInfo } from 'node:os';
import { join } from 'node:path';
import { serveParser, withConfigFile } from '../../src/cli/config/file.js';
import { serveOptions } from '../../src/cli/serve/flags.js';
import { expired, forLoopback, TestAuthority } from '../support/certificates.js';
import { hangLimitMs } from '../support/run-settings.js';
import { until } from '../support/until.js';
import { FakeTerminal, runCommandLine } from './fake-terminal.js';

const alone = 'id: 1\npeers: 1=127.0.0.1:7201\n';

describe('a configuration file', () => {
  let authority: TestAuthority;
  let file: string;
  before(() => {
    authority = new TestAuthority();
    file = join(authority.directory, 'synod.yaml');
  });
  after(() => authority.remove());

  const parsed = (flags: readonly string[]) => serveParser().parse(flags, { from: 'user' });
  const valuesOf = async (text: string, ...flags: string[]) => {
    writeFileSync(file, text);
    return (await withConfigFile(parsed(flags), file)).opts();
  };
  const check = (text: string, ...words: string[]) => {
    writeFileSync(file, text);
    return runCommandLine(['config', 'check', file, ...words]);
  };
  async function expectRejected(text: string, problem: RegExp): Promise<void> {
    const checked = await check(text);
    expect(checked.stderr).to.match(problem);
    expect(checked.exitCode).to.equal(64);
    expect(await runCommandLine(['serve', '--config', file])).to.deep.equal(checked);
  }

  it('is invalid with a backup directory that cannot be created, and the check creates none', async () => {
    const { exitCode, stderr } = await check(`${alone}backup-dir: ${file}/backups`);
    expect(stderr).to.include('cannot be written: not a directory');
    expect(exitCode).to.equal(64);
    const missing = join(authority.directory, 'missing');
    expect((await check(`${alone}backup-dir: ${missing}/backups`)).exitCode).to.equal(0);
    expect(existsSync(missing)).to.equal(false);
  });

  it('is invalid with a backup directory that is read-only under its systemd unit', async () => {
    const units = join(authority.directory, 'units');
    const manual = join(authority.directory, 'manual');
    const other = `${manual} 2`;
    mkdirSync(join(units, 'synod.service.d'), { recursive: true });
    const shipped = readFileSync('deploy/systemd/synod.service', 'utf8')
      .replace('User=synod', `User=${userInfo().username}`)
      .replaceAll('/var/backups/synod', manual);
    const problemOf = async (directory: string) => (await check(`${alone}backup-dir: ${directory}`)).stderr;
    process.env['SYSTEMD_UNIT_PATH'] = units;
    try {
      writeFileSync(join(units, 'synod.service'), shipped);
      expect(await problemOf(other), 'the unit has another file').to.equal('');
      writeFileSync(join(units, 'synod.service'), shipped.replace('/etc/synod/synod.yaml', file));
      expect(await problemOf(manual)).to.include('install -d');
      for (const directory of [manual, other]) mkdirSync(directory);
      expect(await problemOf(`${manual}/below`)).to.equal('');
      expect(await problemOf(other)).to.include('is read-only under synod.service');
      writeFileSync(
        join(units, 'synod.service.d/override.conf'),
        `[Service]\nReadWritePaths=\nReadWritePaths="-${other}"`,
      );
      expect(await problemOf(other)).to.equal('');
      expect(await problemOf(manual)).to.include('is read-only');
    } finally {
      delete process.env['SYSTEMD_UNIT_PATH'];
    }
  });

  it('means the same as the flags', async () => {
    const text = `{ peers: [1=a:1, 2=b:2], cluster-id: 007, log-limit-bytes: 1MiB, insecure: true,
      in-memory: false, data-dir: d, tls-ca: &ca ca.crt, peer-tls-ca: *ca }`;
    const flags = `--peers 1=a:1,2=b:2 --cluster-id 007 --log-limit-bytes 1MiB --insecure
      --data-dir d --tls-ca ca.crt --peer-tls-ca ca.crt`;
    expect(await valuesOf(text)).to.deep.equal(parsed(flags.split(/\s+/)).opts());
  });

  it('overrides the environment, and yields to the command line', async () => {
    expect(await valuesOf('log-level: debug')).to.include({ logLevel: 'debug' });
    process.env['SYNOD_LOG_LEVEL'] = 'warn';
    try {
      expect(await valuesOf('id: 1')).to.include({ logLevel: 'warn' });
      expect(await valuesOf('log-level: debug')).to.include({ logLevel: 'debug' });
      expect(await valuesOf('log-level: debug', '--log-level', 'info')).to.include({ logLevel: 'info' });
    } finally {
      delete process.env['SYNOD_LOG_LEVEL'];
    }
  });

  it('has a schema with every flag of serve and its default', async () => {
    const { stdout } = await runCommandLine(['config', 'schema']);
    const { properties } = JSON.parse(stdout) as { properties: Record<string, { default?: unknown }> };
    expect(['config', ...Object.keys(properties)]).to.have.members(serveOptions().map((flag) => flag.name()));
    expect(properties['election-timeout']).to.include({ default: '100ms' });
    const defaults = Object.entries(properties).map(([name, setting]) => [name, setting.default] as const);
    expect(await valuesOf(JSON.stringify(Object.fromEntries(defaults)))).to.deep.equal(parsed([]).opts());
  });

  it('is checked together with further flags', async () => {
    const { stdout } = await check('peers: 1=127.0.0.1:7201,2=127.0.0.1:7202', '--json', '--', '--id', '2');
    expect(JSON.parse(stdout)).to.deep.equal({
      file,
      listen: '127.0.0.1:7102',
      peerListen: '127.0.0.1:7202',
    });
  });

  it('starts a replica, and can be checked before and meanwhile', async () => {
    const data = join(authority.directory, 'data');
    const text = `id: 4\npeers: 4=unix:${data}-socket.peer\ndata-dir: ${data}\nlog-level: silent`;
    expect((await check(text)).stdout).to.include('is valid: replica 4');
    expect(existsSync(data)).to.equal(false);
    const terminal = new FakeTerminal();
    const serving = runCommandLine(['serve', '--config', file], terminal);
    try {
      await until(
        'the replica listens',
        hangLimitMs,
        () => terminal.stdout.includes('replica 4') || undefined,
      );
      expect(existsSync(data)).to.equal(true);
      expect((await check(text)).exitCode).to.equal(0);
    } finally {
      terminal.interrupt();
      await serving;
    }
  });

  for (const [what, text, problem] of [
    ['no settings', '', /yaml: expected settings/],
    ['broken YAML', 'id: 1\npeers: [a', /yaml:2: /],
    ['a repeated setting', `${alone}id: 2`, /yaml:3: Map keys must be unique/],
    ['a misspelled name', `${alone}dataDir: d`, /yaml:3: dataDir: Unknown setting \(did you mean data-dir/],
    ['another file', 'config: other.yaml', /config: Unknown setting/],
    ['two wrong values', 'id: x\nreads: y', /yaml:1: id: Expected a whole.*yaml:2: reads: Allowed choices/],
    ['an empty value', 'tls-ca:', /tls-ca: Expected a value/],
    ['a sequence for one value', 'data-dir: [a, b]', /data-dir: Expected a value/],
    ['a word for a switch', 'insecure: no', /insecure: Expected true or false/],
    ['settings that exclude each other', `${alone}join: a:1`, /--join.* cannot be used with .*--id/],
    ['a setting of another engine', `${alone}ping-interval: 1s`, /cannot be used with the omnipaxos engine/],
    ['an id that is no peer', 'id: 2\npeers: 1=127.0.0.1:7201', /own id 2/],
    ['an open port without TLS', `${alone}listen: 0.0.0.0:7101`, /not encrypted/],
    ['a missing access file', `${alone}access: missing.json`, /access file missing.json/],
  ] as const) {
    it(`is rejected with ${what}, by check and by serve`, () => expectRejected(text, problem));
  }

  for (const [settings, lackedHost] of [
    [`${alone}advertise: db1.example.com:7101`, 'db1.example.com'],
    [`${alone}advertise: localhost.:7101`, undefined],
    [`${alone}listen: 127.0.0.2:7101`, '127.0.0.2'],
    [`${alone}listen: 127.0.0.2:7101\nadvertise: localhost:7101`, undefined],
    [`${alone}listen: 0.0.0.0:7101\ninsecure: true`, undefined],
    ['id: 1\npeers: 1=127.0.0.2:7201\nlisten: 0.0.0.0:7101\ninsecure: true', '127.0.0.2'],
    [`${alone}listen: unix:/run/synod.socket`, undefined],
    ['engine: primary-backup\nview-service: 127.0.0.1:7100\naddress: 127.0.0.2:7101', '127.0.0.2'],
  ] as const) {
    const verdict = lackedHost === undefined ? 'has' : 'lacks';
    it(`has a certificate that ${verdict} the advertised host: ${settings.replaceAll('\n', ', ')}`, async () => {
      const { cert, key } = authority.issue('server', forLoopback).identity;
      const { exitCode, stderr } = await check(`${settings}\ntls-cert: ${cert}\ntls-key: ${key}`);
      expect(exitCode, stderr).to.equal(lackedHost === undefined ? 0 : 64);
      if (lackedHost !== undefined)
        expect(stderr).to.include(`server.crt: is not valid for ${lackedHost}; its names: DNS:localhost`);
    });
  }

  it('is rejected with an expired certificate', async () => {
    const { cert, key } = authority.issue('server', { ...forLoopback, ...expired }).identity;
    const { exitCode, stderr } = await check(`${alone}tls-cert: ${cert}\ntls-key: ${key}`);
    expect(stderr).to.include('server.crt: expired on');
    expect(exitCode).to.equal(64);
  });
});
