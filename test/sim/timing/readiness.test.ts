import { expect } from 'chai';
import { serverAddress } from '../../../src/engines/primary-backup/ids.js';
import { abortable } from '../../../src/runtime/abort.js';
import { InMemoryCluster } from '../../engines/primary-backup/in-memory-cluster.js';
import { seed } from '../../support/run-settings.js';
import { SimulatedCluster } from '../../support/simulated-cluster.js';
import { withLearners } from '../member-scenarios.js';
import { distantCluster } from './distant-cluster.js';
import { contextOf } from './etcd-api.js';
import { FloodedCluster } from './floods.js';
import { evenDisks } from './writers.js';

const servingOf = (cluster: SimulatedCluster): number[] =>
  cluster.ids.filter((id) => cluster.replica(id).serving);

/** Starts the probes, as every server does, and waits until they have passed. */
async function startProbes(cluster: SimulatedCluster): Promise<void> {
  for (const id of cluster.ids) cluster.replica(id).readProbe.start();
  expect(servingOf(cluster), 'before the first barrier').to.deep.equal([]);
  await cluster.until(() => servingOf(cluster).length === cluster.ids.length, 5000);
}

/** Checks the replicas after every event. */
async function expectReadyFor(cluster: SimulatedCluster, durationMs: number): Promise<void> {
  const endMs = cluster.clock.now() + durationMs;
  await cluster.until(() => cluster.clock.now() >= endMs || servingOf(cluster).length < cluster.ids.length);
  expect(
    cluster.ids.map((id) => cluster.replica(id).serving || cluster.replica(id).status().trouble),
  ).to.deep.equal(cluster.ids.map(() => true));
}

const writtenOf = (cluster: SimulatedCluster): unknown[] =>
  cluster.ids.map((id) => {
    const { log, storage } = cluster.replica(id).status();
    return [log.max, storage?.durableLsn];
  });

describe(`The readiness of a replica (seed ${seed})`, () => {
  it('ends behind a link of 2 Mbit/s under 400 kB/s of writes, and returns with the link', async () => {
    const cluster = await FloodedCluster.of('omnipaxos', seed, 1e8);
    await startProbes(cluster);
    const { proposer: leader } = cluster;
    const [slow = 0] = cluster.followers;
    cluster.limit(leader, slow, 250_000);
    const value = Buffer.alloc(40_000, 'v');
    cluster.every(100, () => void cluster.put(leader, 'key', value));
    await cluster.pass(25_000);
    for (let second = 0; second < 15; second += 1) {
      expect(servingOf(cluster)).to.deep.equal(cluster.ids.filter((id) => id !== slow));
      await cluster.pass(1000);
    }
    const { serving, trouble } = cluster.replica(slow).status();
    expect(serving).to.equal(false);
    expect(trouble).to.include('linearizable reads take longer than');
    cluster.limit(leader, slow, 1e8);
    await cluster.until(() => cluster.replica(slow).serving, 40_000);
    expect(cluster.replica(slow).status().trouble).to.equal('');
  });

  it('needs no read during a trial', async () => {
    const cluster = await SimulatedCluster.start({ engine: 'omnipaxos', seed, ...evenDisks });
    const replica = cluster.replica(1);
    replica.engine.log.readBarrier = (signal) =>
      abortable(new Promise(() => undefined), signal, () => new Error('cancelled'));
    replica.readProbe.start();
    await cluster.pass(10_000);
    expect(replica.serving).to.equal(false);
    const flags = { isMove: false, isRestricted: false, isTrusted: true, hasMismatch: false };
    const action = { kind: 'claim', sourceClusterId: '1', ...flags } as const;
    const origin = { ...contextOf(), client: {} };
    await cluster.run(replica.frontend.propose({ kind: 'import', run: 'trial', number: 1, action }, origin));
    expect(replica.serving).to.equal(true);
    expect(replica.status().trouble).to.include('closed to clients');
  });

  it('ends at a primary that cannot reach its backup, and costs no write', async () => {
    const cluster = new InMemoryCluster(3);
    const servers = cluster.addresses.map((address) => cluster.server(address));
    for (const server of servers) server.readProbe.start();
    await cluster.advance(10_000);
    expect(servers.map(({ serving }) => serving)).to.deep.equal([true, true, true]);
    expect(servers.map((server) => server.status().log.applied)).to.deep.equal([
      undefined,
      undefined,
      undefined,
    ]);
    const { primary = '', backup = '' } = servers[0]!.status().view!;
    const server = cluster.server(serverAddress(primary));
    cluster.disconnect(primary, backup);
    await cluster.until(() => !server.serving, 6100);
    expect(server.status().trouble).to.include('linearizable read');
    cluster.reconnectAll();
    await cluster.until(() => server.serving, 2000);
    cluster.close();
  });

  for (const engine of ['omnipaxos', 'paxos'] as const) {
    it(`of ${engine} lasts while clients fill its queues`, async () => {
      const cluster = await FloodedCluster.of(engine, seed, 2e6);
      await startProbes(cluster);
      const [follower = 0] = cluster.followers;
      cluster.floodWithPuts(follower, {}, 1000, 50_000);
      cluster.floodWithLists(follower, {}, 100);
      await expectReadyFor(cluster, 8000);
      expect(cluster.completedRequests).to.be.above(0);
    });

    it(`of ${engine} lasts with a round trip of 900 ms`, async () => {
      const { cluster } = await distantCluster(900, { engine, replicaCount: 5, electionTimeoutMs: 3000 });
      await startProbes(cluster);
      await expectReadyFor(cluster, 30_000);
    });

    it(`of ${engine} costs at most one barrier a second and no write, also with reads through the log`, async () => {
      const cluster = await SimulatedCluster.start({ engine, seed, reads: 'log', ...evenDisks });
      await cluster.run(cluster.clerk().put('key', 'value'));
      await cluster.pass(5000);
      const written = writtenOf(cluster);
      const { log } = cluster.replica(1).engine;
      const readBarrier = log.readBarrier.bind(log);
      let barriers = 0;
      log.readBarrier = (signal) => {
        barriers += 1;
        return readBarrier(signal);
      };
      await startProbes(cluster);
      await expectReadyFor(cluster, 20_000);
      // A settled replica of omnipaxos repeats no barrier, so that it can sleep.
      if (engine === 'omnipaxos') expect(barriers).to.equal(1);
      else expect(barriers).to.be.within(18, 21);
      expect(writtenOf(cluster)).to.deep.equal(written);
    });

    it(`of ${engine} lasts at an idle learner, and costs no write`, async () => {
      const cluster = await withLearners(engine, seed);
      await cluster.pass(5000);
      const written = writtenOf(cluster);
      await startProbes(cluster);
      await expectReadyFor(cluster, 10_000);
      expect(writtenOf(cluster)).to.deep.equal(written);
    });
  }
});
