import { expect } from 'chai';
import type { ServingStatus } from '../../../src/api/admin/health.js';
import { watchHealth } from '../../../src/server/services/health.js';
import { seed } from '../../support/run-settings.js';
import { SimulatedCluster } from '../../support/simulated-cluster.js';
import { reliable } from '../bare-simulation.js';
import { evenDisks } from './writers.js';

/** That of simulated replicas. */
const helloIntervalMs = 500;

for (const engine of ['paxos', 'omnipaxos'] as const) {
  describe(`The health of a replica of ${engine} (seed ${seed})`, () => {
    it('survives the loss of one peer, and is NOT_SERVING two Hello intervals after the loss of the majority', async () => {
      const cluster = await SimulatedCluster.start({ engine, seed, ...evenDisks });
      const observed = cluster.proposer;
      const [first = 0, second = 0] = cluster.ids.filter((id) => id !== observed);
      const reported: ServingStatus[] = [];
      const isServing = (): boolean => cluster.replica(observed).serving;
      watchHealth(cluster.clock, helloIntervalMs, isServing, (status) => reported.push(status));
      cluster.crash(first);
      await cluster.pass(4 * helloIntervalMs);
      expect(reported).to.deep.equal(['SERVING']);
      cluster.crash(second);
      // The last message is still in transit, and the status is polled four times in an interval.
      await cluster.pass(reliable.delayLimitMs + 2.25 * helloIntervalMs);
      expect(reported).to.deep.equal(['SERVING', 'NOT_SERVING']);
    });
  });
}
