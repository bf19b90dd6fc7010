import { changeDistanceSlots } from '../../../src/replicated-log/membership.js';
import { execute } from '../../support/execute.js';
import { seed } from '../../support/run-settings.js';
import { SimulatedCluster, type SimulatedClusterOptions } from '../../support/simulated-cluster.js';

/** A cluster of `omnipaxos` with fast disks and this round trip between any two replicas. Its clients have no distance. */
export async function distantCluster(roundTripMs: number, options: Partial<SimulatedClusterOptions> = {}) {
  const cluster = new SimulatedCluster({
    engine: 'omnipaxos',
    seed,
    network: { delayLimitMs: 0.2 },
    diskLatency: { syncLimitMs: 0.5, slowFraction: 0, slowSyncLimitMs: 1 },
    segmentBytes: 2 ** 20,
    changeDistanceSlots,
    ...options,
  });
  for (const name of ['exchange', 'exchange back'])
    cluster.simulation.network.injectMessageFault(name, { isLost: false, extraDelayMs: roundTripMs / 2 });
  cluster.boot(...cluster.ids);
  await cluster.until(() => cluster.cluster.isUp);
  await cluster.pass(2000);
  const put = (id: number, value = 'old') =>
    execute(cluster.replica(id), {
      kind: 'operation',
      operation: { kind: 'put', key: 'k', value },
      session: undefined,
    });
  const get = (id: number) =>
    execute(cluster.replica(id), {
      kind: 'operation',
      operation: { kind: 'get', key: 'k' },
      session: undefined,
    });
  // The first write of a replica opens its session.
  for (const id of cluster.ids) await cluster.run(put(id));
  await cluster.pass(200);
  const leader = cluster.proposer;
  const [follower = 0, other = 0] = cluster.ids.filter((id) => id !== leader);
  return { cluster, leader, follower, other, put, get };
}
