import { expect } from 'chai';
import { mkdir, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { CommandFailure } from '../../src/cli/errors.js';
import { configOf } from '../../src/cli/etcd/config.js';
import { readSettings } from '../../src/cli/etcd/settings.js';
import { startFailure } from '../../src/cli/serve/failure.js';
import { DirectoryMismatch } from '../../src/replica/directory/identity.js';
import { temporaryDirectory, type TemporaryDirectory } from '../system/processes/temporary-directory.js';
import { rejection } from '../support/rejection.js';

describe('the settings of synod etcd', () => {
  let directory: TemporaryDirectory;
  const configFrom = async (line: string, environment = {}) =>
    configOf(await readSettings(line.split(' '), environment));

  before(async () => (directory = await temporaryDirectory()));
  after(() => directory.remove());

  it('are the same from flags, from variables and from a file, which replaces both', async () => {
    const cluster = 'b=https://b:2380,007=https://a:2380';
    const common = `--listen-peer-urls https://0.0.0.0:2380 --pre-vote --experimental-initial-corrupt-check --initial-cluster ${cluster} --peer-cert-file=c --peer-key-file=k --peer-trusted-ca-file=a --peer-cert-allowed-cn=x,y --watch-progress-notify-interval=1m30s`;
    const expected = await configFrom(`-name 007 --auto-compaction-retention 2 ${common}`);
    expect(expected).to.deep.include({
      dataDirectory: '007.etcd',
      compaction: { retentionMs: 7_200_000 },
      watches: { progressIntervalMs: 90_000 },
    });
    expect(expected.cluster).to.include({ me: 1 });
    const file = join(directory.path, 'etcd.yaml');
    const lines = [
      ...[
        'name: 007',
        'auto-compaction-retention: "2"',
        'wal-dir:',
        "proxy: 'off'",
        'log-outputs: [stderr]',
        `initial-cluster: ${cluster}`,
      ],
      ...['listen-peer-urls: https://0.0.0.0:2380', 'watch-progress-notify-interval: 90000000000'],
      'peer-transport-security: { cert-file: c, key-file: k, trusted-ca-file: a, auto-tls: false, allowed-cn: [x, y] }',
    ];
    await writeFile(file, lines.join('\r\n'));
    for (const config of [
      await configFrom(common, {
        ETCD_NAME: '007',
        ETCD_AUTO_COMPACTION_RETENTION: '2',
        ETCD_DATA_DIR: '',
        ETCD_OTHER: '1',
      }),
      await configFrom(`--name other --config-file ${file}`, { ETCD_DATA_DIR: 'other' }),
    ])
      expect(JSON.stringify(config)).to.equal(JSON.stringify(expected));
  });

  it('must be Unicode, unlike the comments of their file', async () => {
    const file = join(directory.path, 'latin1.yaml');
    await writeFile(file, 'data-dir: data # dätä', 'latin1');
    expect(await configFrom(`--config-file ${file}`)).to.include({ dataDirectory: 'data' });
    await writeFile(file, 'data-dir: dätä', 'latin1');
    const { message } = await rejection(configFrom(`--config-file ${file}`), CommandFailure);
    expect(message).to.include('data-dir: the text is not valid Unicode');
  });

  for (const [line, message] of [
    ['--discovery-srv example.com', '--initial-cluster'],
    ['--config=etcd.yaml', '--config-file'],
    ['--nmae a', 'unknown flag --nmae'],
    ['--name', 'needs a value'],
    ['--client-cert-auth false', 'unexpected argument'],
    ['--log-level warn', 'ETCD_LOG_LEVEL conflicts'],
    ['--election-timeout 1s', 'invalid value "1s" for --election-timeout'],
    ['--listen-client-urls 127.0.0.1:2379', 'Expected URLs'],
    ['--listen-client-urls https://a:1', 'requires --cert-file'],
    [
      '--listen-client-urls https://a:1 --cert-file c --key-file k --client-cert-auth',
      'requires --trusted-ca-file',
    ],
    ['--initial-cluster a=http://a:1', 'no member named "default"'],
    ['--relay-listen http://127.0.0.1:1 --relay-to http://localhost:1', 'not the relay'],
    ['--relay-listen http://127.0.0.1:1 --relay-to http://0.0.0.0:1', 'not the relay'],
    ['--initial-cluster-state existing', 'the other members'],
  ] as const)
    it(`reject ${line}`, async () => {
      const error = await rejection(configFrom(line, { ETCD_LOG_LEVEL: 'info' }), CommandFailure);
      expect(error.message).to.include(message);
      expect(error.exitCode).to.equal(64);
    });

  it("never start empty beside etcd's data", async () => {
    await mkdir(join(directory.path, 'member', 'snap'), { recursive: true });
    const error = startFailure(
      await rejection(configFrom(`--data-dir ${directory.path}`), DirectoryMismatch),
    );
    expect(error.message).to.include('synod etcdutl snapshot restore');
    expect(error.exitCode).to.equal(78);
  });
});
