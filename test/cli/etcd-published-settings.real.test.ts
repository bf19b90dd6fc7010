import { expect } from 'chai';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import tls from 'node:tls';
import { CommandFailure } from '../../src/cli/errors.js';
import { configOf } from '../../src/cli/etcd/config.js';
import { readSettings } from '../../src/cli/etcd/settings.js';
import { restrictTls } from '../../src/cli/etcd/tls.js';
import { temporaryDirectory, type TemporaryDirectory } from '../system/processes/temporary-directory.js';
import { rejection } from '../support/rejection.js';

let directory: TemporaryDirectory;

async function read(line: string, environment = {}) {
  const settings = await readSettings(line.split(' '), environment);
  return { settings, config: await configOf(settings) };
}

async function readFile(...lines: string[]) {
  const path = join(directory.path, 'etcd.yaml');
  await writeFile(path, lines.join('\n'));
  return read(`--config-file ${path}`);
}

describe('a setting of etcd', () => {
  before(async () => (directory = await temporaryDirectory()));
  after(() => directory.remove());

  describe('that restricts access', () => {
    const https = 'listen-client-urls: https://127.0.0.1:2379';
    const files = 'cert-file: c, key-file: k, trusted-ca-file: a';
    const peerTls =
      '--listen-peer-urls https://a:1 --initial-advertise-peer-urls https://a:1 --peer-cert-file c --peer-key-file k --peer-trusted-ca-file a';

    for (const [form, lines] of Object.entries({
      'in capitals': [`Client-Transport-Security: { ${files}, Client-Cert-Auth: Y }`],
      'through a merge key': [
        `shared: &tls { ${files}, client-cert-auth: true }`,
        'client-transport-security: { <<: *tls }',
      ],
      'despite a key outside its section': [
        `client-transport-security: { ${files}, client-cert-auth: true }`,
        'client-cert-auth: false',
        'trusted-ca-file: other',
      ],
    }))
      it(`applies from a file ${form}`, async () => {
        const { config } = await readFile(https, ...lines);
        expect(config.tls).to.deep.equal({ cert: 'c', key: 'k', ca: 'a' });
        expect(config.etcdTrust).to.include({ namesUsers: true });
      });

    it('applies from a variable beside --version=false', async () => {
      const { config } = await read('--version=false', { ETCD_CLIENT_CERT_AUTH: 'true' });
      expect(config.etcdTrust).to.include({ namesUsers: true });
    });

    it('turns the gateway off from a file', async () => {
      expect((await readFile('enable-grpc-gateway: false')).config).to.include({ isGatewayOff: true });
    });

    it('turns logins off if the type of tokens is empty, but not if it is absent', async () => {
      expect((await read('--auth-token=')).config).to.include({ authToken: '' });
      expect((await readFile("auth-token: ''")).config).to.include({ authToken: '' });
      expect((await readFile('auth-token:')).config.authToken).to.equal(undefined);
    });

    for (const [start, flag] of [
      [() => readFile('discovery-config: { token: t, endpoints: [a], secure: { cert: c } }'), 'discovery'],
      [() => readFile('ClientTLSInfo: { CRLFile: revoked }'), 'client-crl-file'],
      [() => read('--discovery-token=0'), 'discovery-token'],
      [() => read(`${peerTls} --peer-skip-client-san-verification=false`), 'peer-skip'],
      [() => read(peerTls, { ETCD_EXPERIMENTAL_PEER_SKIP_CLIENT_SAN_VERIFICATION: '0' }), 'experimental'],
    ] as const)
      it(`is refused if it cannot apply: ${flag}`, async () => {
        expect((await rejection(start(), CommandFailure)).message).to.match(
          new RegExp(`^--${flag}\\S* is not supported: `),
        );
      });

    it('is accepted when it is off', async () => {
      await readFile('peer-transport-security: { auto-tls: no }', "host-whitelist: '*'", "proxy: 'off'");
      await read(`${peerTls} --peer-skip-client-san-verification`);
    });
  });

  describe('in a spelling that etcd accepts', () => {
    const url = 'http://127.0.0.1:2380';
    const member = ['name: a', `initial-advertise-peer-urls: ${url}`];

    for (const lines of [
      [`initial-cluster: a=${url},`],
      [`initial-cluster: a= HTTP://me@127.0.0.1:2380?b`],
      ['initial-cluster: default=http://localhost:2380'],
      ['name: b', 'name: a', '---', 'name: c'],
      ['client-transport-security: { allowed-cn: [] }'],
      ['version: 1', 'auto-tls: true', 'other: [{ a: b }]'],
    ])
      it(`means what it does there: ${lines.join(', ')}`, async () => {
        const expected = JSON.stringify((await readFile(...member)).config);
        const { config, settings } = await readFile(...member, ...lines);
        expect(JSON.stringify(config)).to.equal(expected);
        expect(settings.isOn('version')).to.equal(false);
      });

    it('leaves [::1] to its own listener beside localhost', async () => {
      const { config } = await read('--listen-client-urls=http://localhost:2379,http://[::1]:2379');
      expect(config.listeners.clients).to.include({ host: '127.0.0.1' });
    });

    it('is refused with a remedy if it has both schemes on one address', async () => {
      const start = read('--listen-client-urls=http://127.0.0.1:2379,https://127.0.0.1:2379');
      expect((await rejection(start, CommandFailure)).message).to.include('give each its own port');
    });

    it('is refused with a remedy if a value continues at the margin, which YAML forbids', async () => {
      for (const lines of [
        ['name: "a', 'b"'],
        ['log-outputs: [', 'stderr', ']'],
      ])
        expect((await rejection(readFile(...lines), CommandFailure)).message)
          .to.include('at line')
          .and.include('indent');
    });

    it('is octal after a zero', async () => {
      expect((await read('--election-timeout=01000')).config.settings.electionTimeoutMs).to.equal(512);
    });

    it('can be a file with only comments, but not an empty one', async () => {
      expect((await readFile('# name: a')).config.dataDirectory).to.equal('default.etcd');
      expect((await rejection(readFile(''), CommandFailure)).message).to.include('the file is empty');
    });

    it('allows only the whole name of a certificate that contains a comma', async () => {
      const { config } = await readFile('peer-transport-security: { allowed-cn: ["Shop, Inc."] }');
      expect(config.etcdTrust?.peers.commonNames).to.deep.equal(['Shop, Inc.']);
    });

    it('does not allow every certificate if it lists only empty names', async () => {
      const { message } = await rejection(read('--peer-cert-allowed-cn=,'), CommandFailure);
      expect(message).to.include('Expected at least one item');
    });
  });

  describe('that sets the pings', () => {
    for (const [line, pingAfterMs, pingTimeoutMs] of [
      ['--grpc-keepalive-interval=10s --grpc-keepalive-timeout=5s', 10_000, 5000],
      ['--grpc-keepalive-interval=10s', 10_000, 20_000],
      ['--grpc-keepalive-timeout=5s', 7_200_000, 5000],
      ['--grpc-keepalive-interval=10s --grpc-keepalive-timeout=0', 7_200_000, 20_000],
      ['--grpc-keepalive-interval=1ms --grpc-keepalive-timeout=1ns', 1000, 1000],
    ] as const)
      it(`applies: ${line}`, async () => {
        expect((await read(line)).config.keepAlive).to.deep.equal({ pingAfterMs, pingTimeoutMs });
      });
  });

  describe('that only tunes', () => {
    for (const [line, instead] of [
      ['--max-request-bytes=33554432', '10485760'],
      ['--max-request-bytes=0', '1024'],
      ['--max-txn-ops=18446744073709551615', '65536'],
      ['--quota-backend-bytes=9223372036854775807', '1000000000000000'],
      ['--bcrypt-cost=1', '10'],
      ['--watch-progress-notify-interval=48h', '24h'],
      ['--auto-compaction-retention=5m --auto-compaction-mode=revision', 'not compacted'],
      ['--wal-dir=/wal', 'data directory'],
      ['--unsafe-no-fsync', 'synced'],
      ['--heartbeat-interval=250', '--election-timeout'],
      ['--experimental-initial-corrupt-check', 'digests'],
    ] as const)
      it(`starts, and says what holds instead: ${line}`, async () => {
        const { settings } = await read(line);
        expect(settings.replaced.get(line.slice(2).split('=')[0]!)).to.include(instead);
      });

    it('is clamped to the limits, and applies within them', async () => {
      const { config, settings } = await read('--max-request-bytes=33554432 --max-txn-ops=10240');
      expect(config.requests).to.deep.equal({ bytes: 10_485_760, operations: 10_240 });
      expect([...settings.replaced.keys()]).to.deep.equal(['max-request-bytes']);
    });

    it('can be a number as templates write it', async () => {
      const { config } = await readFile('quota-backend-bytes: 8.589934592e+09', 'election-timeout: 5_000');
      expect(config.quotaBytes).to.equal(2 ** 33);
      expect(config.settings.electionTimeoutMs).to.equal(5000);
    });

    it('leaves out the cipher suites that only Go has, unless none would remain', async () => {
      const before = tls.DEFAULT_CIPHERS;
      const old = '--cipher-suites=TLS_ECDHE_RSA_WITH_RC4_128_SHA';
      try {
        const { settings } = await read(`${old},TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256`);
        restrictTls(settings);
        expect(tls.DEFAULT_CIPHERS.split(':').filter((name) => !name.startsWith('TLS_'))).to.deep.equal([
          'ECDHE-RSA-AES128-GCM-SHA256',
        ]);
        expect(settings.replaced.get('cipher-suites')).to.include('RC4');
        const alone = (await read(old)).settings;
        expect(() => restrictTls(alone)).to.throw('not available');
      } finally {
        tls.DEFAULT_CIPHERS = before;
      }
    });
  });
});
