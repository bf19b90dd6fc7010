import { expect } from 'chai';
import { seed } from '../../support/run-settings.js';
import { SimulatedCluster } from '../../support/simulated-cluster.js';
import { evenDisks } from './writers.js';

const putCount = 120;

/** Writes sequentially, so that each put has its own slot. */
async function fillSlots(cluster: SimulatedCluster): Promise<void> {
  const clerk = cluster.clerk();
  for (let put = 0; put < putCount; put += 1) await cluster.run(clerk.put(`key ${put % 10}`, 'value'));
}

for (const engine of ['paxos', 'omnipaxos'] as const) {
  describe(`A cluster of ${engine} without client requests (seed ${seed})`, () => {
    it('lets a replica catch up within 5 s after a partition', async () => {
      const cluster = await SimulatedCluster.start({ engine, seed, ...evenDisks });
      cluster.isolate(3);
      await fillSlots(cluster);
      expect(cluster.replica(3).engine.log.applied).to.be.below(putCount);
      cluster.heal();
      await cluster.until(() => cluster.isConverged, 5000);
    });

    it('has truncated all logs 1 s after the last put', async () => {
      // No snapshot is due, so only the progress of the other replicas can truncate a log.
      const logLimits = { slots: 1024, bytes: 1024 * 1024 };
      const cluster = await SimulatedCluster.start({ engine, seed, logLimits, ...evenDisks });
      await fillSlots(cluster);
      await cluster.pass(1000);
      for (const id of cluster.ids) {
        const { applied = Infinity, min } = cluster.replica(id).status().log;
        expect(applied - min, `slots of replica ${id}`).to.be.at.most(64);
      }
    });
  });
}
