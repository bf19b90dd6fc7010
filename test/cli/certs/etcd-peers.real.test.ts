import { expect } from 'chai';
import { join } from 'node:path';
import { configOf } from '../../../src/cli/etcd/config.js';
import { readSettings } from '../../../src/cli/etcd/settings.js';
import { silentLogger, type Logger } from '../../../src/runtime/logger.js';
import type { RunningReplica } from '../../../src/server/services/client-services.js';
import { runReplica } from '../../../src/server/start-replica.js';
import { eventually } from '../../api/shards/three-groups.js';
import { temporaryDirectory, type TemporaryDirectory } from '../../system/processes/temporary-directory.js';
import { untilAllServe } from '../../support/all-serve.js';
import { freePorts } from '../../support/free-ports.js';
import { startLocalCluster } from '../../support/local-cluster.js';
import { runCommandLine } from '../fake-terminal.js';

describe('synod etcd with the peer certificate of synod certs', () => {
  let directory: TemporaryDirectory;
  const replicas: RunningReplica[] = [];
  const warnings: string[] = [];
  const logger: Logger = { ...silentLogger, warn: (event, text) => void warnings.push(`${event}: ${text}`) };
  const untilLogged = (pattern: RegExp) =>
    eventually(`the log has ${pattern}`, () => Promise.resolve(warnings.some((line) => pattern.test(line))));
  const issue = (host: string) => runCommandLine(['certs', directory.path, '--hosts', host]);
  const freeAddresses = async (count: number) => (await freePorts(count)).map((port) => `127.0.0.1:${port}`);

  async function start(index: number, peers: readonly string[]): Promise<void> {
    const flags = {
      name: `m${index}`,
      'data-dir': join(directory.path, `m${index}`),
      'initial-cluster': peers.map((address, other) => `m${other}=https://${address}`).join(),
      'listen-client-urls': 'http://127.0.0.1:0',
      'listen-peer-urls': `https://${peers[index]}`,
      'peer-cert-file': join(directory.path, 'peer.crt'),
      'peer-key-file': join(directory.path, 'peer.key'),
      'peer-trusted-ca-file': join(directory.path, 'ca.crt'),
      'peer-cert-allowed-cn': 'peer',
    };
    const words = Object.entries(flags).map(([name, value]) => `--${name}=${value}`);
    replicas.push(await runReplica({ ...(await configOf(await readSettings(words, {}))), logger }));
  }

  beforeEach(async () => (directory = await temporaryDirectory()));
  afterEach(async () => {
    await Promise.all(replicas.splice(0).map((replica) => replica.close()));
    warnings.length = 0;
    await directory.remove();
  });

  it('forms a cluster of three members', async () => {
    await issue('127.0.0.1');
    const peers = await freeAddresses(3);
    await Promise.all(peers.map((_, index) => start(index, peers)));
    await untilAllServe(replicas);
  });

  it('rejects a certificate for other hosts, and logs the remedy', async () => {
    await issue('db1.example.com');
    const peers = await freeAddresses(2);
    for (const index of peers.keys()) await start(index, peers);
    await untilLogged(/^tls-handshake-failed: .* not valid for 127.0.0.1;.*DNS:db1.example.com;.*--hosts/);
    expect(replicas.map(({ serving }) => serving)).to.deep.equal([false, false]);
  });

  it('logs that a peer does not use TLS', async () => {
    await issue('127.0.0.1');
    const plain = await startLocalCluster(1);
    replicas.push(...plain.replicas);
    await start(0, [...(await freeAddresses(1)), ...plain.endpoints]);
    await untilLogged(/^tls-handshake-failed: .* the server does not use TLS/);
  });
});
