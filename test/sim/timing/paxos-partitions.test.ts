import { expect } from 'chai';
import { turns } from '../../support/fake-clock.js';
import { valueOf } from '../../support/paxos-values.js';
import { agreeToAll, decidedText, peerWorld } from '../../support/peer-world.js';
import { seedsOfRun } from '../../support/exhaustive.js';
import { seed } from '../../support/run-settings.js';
import { SimulatedCluster } from '../../support/simulated-cluster.js';
import { execute } from '../../support/execute.js';

/** The timeout of a call to a peer in the clusters of the simulator. */
const roundTimeoutMs = 1000;
/** The limit of the lab for a blocked call after its server has rejoined a majority. */
const afterHealMs = 3 * roundTimeoutMs;
/** Several clusters, because in a single one a backoff could end by chance right after the heal. */
const seeds = seedsOfRun(4, 6);

const start = (replicaCount: number, clusterSeed: number): Promise<SimulatedCluster> =>
  SimulatedCluster.start({
    engine: 'paxos',
    replicaCount,
    seed: clusterSeed,
    network: { delayLimitMs: 1 },
    diskLatency: { syncLimitMs: 1, slowFraction: 0, slowSyncLimitMs: 1 },
  });

const put = (cluster: SimulatedCluster, id: number, value: string): Promise<unknown> =>
  execute(cluster.replica(id), {
    kind: 'operation',
    operation: { kind: 'put', key: 'k', value },
    session: undefined,
  });

const get = (cluster: SimulatedCluster, id: number): Promise<unknown> =>
  execute(cluster.replica(id), {
    kind: 'operation',
    operation: { kind: 'get', key: 'k' },
    session: undefined,
  });

describe(`The timing of Paxos under partitions (seed ${seed})`, () => {
  it('decides without a timer while calls to a deaf peer hang', async () => {
    const world = peerWorld();
    agreeToAll({ ...world, others: [world.two] });
    world.peer.start(0, valueOf('own'));
    await turns();
    expect(decidedText(world.peer, 0)).to.equal('own');
  });

  it('learns a decision from a reply without a timer while calls to a deaf peer hang', async () => {
    const { peer, two } = peerWorld();
    two.answers.prepare = () => ({ kind: 'decided', value: valueOf('earlier') });
    peer.start(0, valueOf('own'));
    await turns();
    expect(decidedText(peer, 0)).to.equal('earlier');
  });

  it('completes a write within 3 round timeouts after 12 without any link', async () => {
    for (const clusterSeed of seeds) {
      const cluster = await start(3, clusterSeed);
      for (const id of cluster.ids) cluster.isolate(id);
      const write = put(cluster, 1, 'after');
      await cluster.pass(12 * roundTimeoutMs);
      cluster.heal();
      await cluster.run(write, afterHealMs);
    }
  });

  it('serves a majority without waiting for the minority, and the minority within 3 round timeouts after the heal', async () => {
    for (const clusterSeed of seeds) {
      const cluster = await start(5, clusterSeed);
      for (const id of cluster.ids) await cluster.run(put(cluster, id, 'before'));
      for (const id of [1, 2]) for (const other of [3, 4, 5]) cluster.cut(id, other);
      await cluster.run(
        put(cluster, 3, 'majority').then(() => get(cluster, 5)),
        roundTimeoutMs / 2,
      );
      const blocked = Promise.all([put(cluster, 1, 'minority'), get(cluster, 2)]);
      await cluster.pass(roundTimeoutMs);
      cluster.heal();
      await cluster.run(blocked, afterHealMs);
    }
  });

  it('decides the writes of five competing replicas within 10 round timeouts if a tenth of all messages is lost', async () => {
    for (const clusterSeed of seeds) {
      const cluster = await start(5, clusterSeed);
      const { network } = cluster.simulation;
      network.degrade({ ...network.conditions, lossRate: 0.1 });
      await cluster.run(Promise.all(cluster.ids.map((id) => put(cluster, id, 'x'))), 10 * roundTimeoutMs);
    }
  });
});
