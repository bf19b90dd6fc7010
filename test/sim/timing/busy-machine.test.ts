import { expect } from 'chai';
import { seededRandom } from '../../../src/runtime/random.js';
import type { SimulatedProcess } from '../../../src/sim/core/process.js';
import { seedsOfRun } from '../../support/exhaustive.js';
import { SimulatedCluster } from '../../support/simulated-cluster.js';
import { evenDisks, Writers } from './writers.js';

for (const seed of seedsOfRun(1, 2))
  describe(`A cluster of omnipaxos whose processes get a seventh of the CPU time (seed ${seed})`, () => {
    it('keeps its leader, and answers each of 16 clerks once a second on average', async () => {
      const [clerkCount, loadSeconds] = [16, 15];
      const cluster = await SimulatedCluster.start({ engine: 'omnipaxos', seed, ...evenDisks });
      const { time } = cluster.simulation;
      const random = seededRandom(seed);
      const stall = (process: SimulatedProcess): void => {
        process.pause();
        time.schedule(time.nowMs + random.between(50, 300), () => {
          process.resume();
          time.schedule(time.nowMs + random.between(5, 50), () => stall(process));
        });
      };
      for (const { process } of cluster.machines) stall(process!);
      // The length of a heartbeat round adapts to the stalls in this time.
      await cluster.pass(5000);
      const writers = await Writers.start(cluster, clerkCount);
      const ballot = () => cluster.replica(1).engine.leader?.ballot;
      const before = ballot();
      await cluster.pass(loadSeconds * 1000);
      await writers.stop();
      expect(ballot()).to.equal(before);
      expect(writers.writeCount).to.be.at.least(clerkCount * loadSeconds);
      expect(writers.longestCallMs).to.be.below(10_000);
    });
  });
