import { expect } from 'chai';
import { watchHealth } from '../../../src/server/services/health.js';
import { seed } from '../../support/run-settings.js';
import { SimulatedCluster } from '../../support/simulated-cluster.js';
import { evenDisks } from './writers.js';

const helloIntervalMs = 500;

/** Starts all replicas. Returns the time from when their directories are open until a health check finds that all serve. */
async function startMs(cluster: SimulatedCluster): Promise<number> {
  const { clock, ids, machines } = cluster;
  cluster.boot(...ids);
  await cluster.until(() => machines.every((machine) => cluster.cluster.replicaOn(machine) !== undefined));
  const openedMs = clock.now();
  const allServe = (): boolean => ids.every((id) => cluster.replica(id).serving);
  let isHealthy = false;
  const stop = watchHealth(clock, helloIntervalMs, allServe, (status) => (isHealthy = status === 'SERVING'));
  await cluster.until(() => isHealthy);
  stop();
  return clock.now() - openedMs;
}

for (const engine of ['paxos', 'omnipaxos'] as const) {
  describe(`The start of a cluster of ${engine} (seed ${seed})`, () => {
    it("takes a lone member only a few syncs, also with etcd's election timeout and after a power failure", async () => {
      const cluster = new SimulatedCluster({
        engine,
        seed,
        replicaCount: 1,
        electionTimeoutMs: 1000,
        ...evenDisks,
      });
      expect(await startMs(cluster)).to.be.below(50);
      await cluster.run(cluster.clerk().put('key', 'value'));
      cluster.crash(1);
      expect(await startMs(cluster)).to.be.below(50);
      expect(await cluster.run(cluster.clerk().get('key'))).to.equal('value');
    });

    it('takes three new members less than the delay of one lazy append', async () => {
      expect(await startMs(new SimulatedCluster({ engine, seed, ...evenDisks }))).to.be.below(500);
    });
  });
}
