import { expect } from 'chai';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { Clerk, type ClientTls } from '../../../src/index.js';
import { peerAddressOf } from '../../../src/server/addresses.js';
import { partOf } from '../../correctness/scenarios/report.js';
import { freePorts } from '../../support/free-ports.js';
import { chainedHash } from '../../support/reference-fnv.js';
import { hangLimitFlags, hangLimitText, runClient } from '../../support/run-client.js';
import { hangLimitMs, isExhaustive } from '../../support/run-settings.js';
import { timingOut } from '../../support/timing-out.js';
import { until } from '../../support/until.js';
import { killCommands, runCommand, RunningCommand } from './command.js';
import { devCluster } from './dev-cluster.js';
import { temporaryDirectory, type TemporaryDirectory } from './temporary-directory.js';

const callsInEachStep = isExhaustive ? 200 : 50;

let directory: TemporaryDirectory;

function useDirectory(): void {
  beforeEach(async () => (directory = await temporaryDirectory()));
  afterEach(async () => {
    await killCommands();
    await directory.remove();
  });
}

const clientOf = (certificates: string, name: string): ClientTls => ({
  ca: join(certificates, 'ca.crt'),
  cert: join(certificates, `${name}.crt`),
  key: join(certificates, `${name}.key`),
});

describe('synod dev --tls', () => {
  useDirectory();
  it('serves clients with the printed variables, and refuses all others', async () => {
    const data = join(directory.path, 'data');
    const { dev, addresses } = await devCluster(await freePorts(1), data, ['--tls']);
    const [, printed] = await dev.printed('stderr', /^ {2}export (SYNOD_CA=.*)$/m);
    const environment: Record<string, string> = {};
    for (const [, name, value] of printed!.matchAll(/(\w+)=(\S+)/g)) environment[name!] = value!;
    const get = ['get', 'key', ...hangLimitFlags, '--endpoints', addresses.join()];
    expect((await runCommand(get, { environment })).exit).to.equal(1);

    const plain = await timingOut(1, () => runClient(get));
    expect([plain.exitCode, plain.stderr]).to.deep.equal([
      2,
      `synod: get timed out after ${hangLimitText} (${addresses[0]}: the server did not respond on the new connection; it may be hung or require TLS)\n`,
    ]);
    const unnamed = await timingOut(3, () => runClient([...get, '--ca', join(data, 'tls/ca.crt')]));
    expect(unnamed.exitCode).to.equal(2);
    expect(unnamed.stderr).to.contain('no certificate was presented, and one is required');
    const foreign = join(directory.path, 'foreign');
    expect((await runCommand(['certs', foreign, '--for', 'client'])).exit).to.equal(0);
    const { cert, key } = clientOf(foreign, 'client');
    const flags = ['--ca', join(data, 'tls/ca.crt'), '--cert', cert!, '--key', key!];
    const untrusted = await timingOut(3, () => runClient([...get, ...flags]));
    expect(untrusted.exitCode).to.equal(2);
    expect(untrusted.stderr).to.match(
      /"CN=client" was issued by "CN=Synod CA \w{8}", which is not a trusted CA/,
    );
    const atPeers = await runCommand(
      ['status', ...hangLimitFlags, '--endpoints', peerAddressOf(addresses[0]!)],
      { environment },
    );
    expect(atPeers.exit).to.equal(2);
    expect(atPeers.stderr).to.contain(
      '"CN=client" is not a peer certificate of this cluster; its names: none; expected: URI:synod://synod/peer',
    );
  });
});

describe('synod serve without TLS', () => {
  useDirectory();
  it('refuses to listen beyond loopback', async () => {
    const [port] = await freePorts(1);
    // A loopback address in a form that is not recognized as one.
    const own = `1=${peerAddressOf(`[::ffff:127.0.0.1]:${port}`)}`;
    const serve = ['serve', '--id', '1', '--peers', own, '--in-memory'];
    const { exit, stderr } = await runCommand(serve);
    expect(exit).to.equal(64);
    expect(stderr).to.match(
      /can be reached from other machines.*; set --tls-cert, .* or accept this with --insecure\n$/,
    );
    await new RunningCommand([...serve, '--insecure']).printed('stdout', /^replica 1 /);
  });
});

describe('A cluster with TLS and roles under load', () => {
  useDirectory();
  let certificates: string;
  const issue = async (...flags: string[]): Promise<void> => {
    const { exit, stderr } = await runCommand(['certs', certificates, ...flags]);
    expect({ exit, stderr }).to.deep.equal({ exit: 0, stderr: '' });
  };

  it('loses no request while all certificates are renewed and replicas restart', async () => {
    certificates = join(directory.path, 'tls');
    await issue('--for', 'peer,server,shop');
    const access = join(directory.path, 'access.json');
    const roles = { shop: { read: ['shop/'], write: ['shop/'] } };
    await writeFile(access, JSON.stringify({ users: { shop: { roles: ['shop'] } }, roles }));

    const addresses = (await freePorts(3)).map((port) => `127.0.0.1:${port}`);
    const peers = addresses.map((address, index) => `${index + 1}=${peerAddressOf(address)}`).join();
    const file = (name: string) => join(certificates, name);
    const start = async (id: number): Promise<RunningCommand> => {
      const replica = new RunningCommand([
        ...['serve', '--id', String(id), '--peers', peers, '--data-dir', join(directory.path, `data-${id}`)],
        ...['--tls-cert', file('server.crt'), '--tls-key', file('server.key'), '--tls-ca', file('ca.crt')],
        ...['--peer-tls-cert', file('peer.crt'), '--peer-tls-key', file('peer.key')],
        ...['--peer-tls-ca', file('ca.crt'), '--access', access],
      ]);
      await replica.printed('stdout', /^replica /);
      return replica;
    };
    const isServing = (replica: RunningCommand) => replica.printed('stderr', /"event":"serving"/);
    const replicas = await Promise.all([1, 2, 3].map(start));
    await Promise.all(replicas.map(isServing));

    let isStopped = false;
    let calls = 0;
    const chains = [0, 1, 2, 3, 4, 5].map(async (index) => {
      const endpoints = [...addresses.slice(index % 3), ...addresses.slice(0, index % 3)];
      const clerk = new Clerk({ endpoints, tls: clientOf(certificates, 'shop') });
      let expected = '';
      while (!isStopped) {
        const value = `value-${calls}`;
        const previous = await clerk.putHash(`shop/${index}`, value, { timeoutMs: hangLimitMs });
        expect(previous).to.equal(expected);
        expected = chainedHash(previous, value);
        calls += 1;
        // Leaves time for the replicas to start.
        await sleep(isExhaustive ? 5 : 50);
      }
      await clerk.close();
    });
    const load = Promise.all(chains);
    const moreCalls = async (): Promise<void> => {
      const target = calls + callsInEachStep;
      await Promise.race([
        load,
        until(`${callsInEachStep} calls`, hangLimitMs, () => (calls >= target ? true : undefined)),
      ]);
    };

    await moreCalls();
    await issue('--for', 'ca,peer,server,shop');
    // Each replica has a listener for clients and one for peers.
    const renewed = /("event":"certificates-renewed"[^]*){2}/;
    await Promise.all(replicas.map((replica) => replica.printed('stderr', renewed)));
    await moreCalls();
    for (const [index, replica] of partOf('restart with TLS', [...replicas.entries()])) {
      replica.kill('SIGTERM');
      expect((await replica.exited).exit).to.equal(0);
      await isServing(await start(index + 1));
      await moreCalls();
    }
    isStopped = true;
    await load;
  });
});
