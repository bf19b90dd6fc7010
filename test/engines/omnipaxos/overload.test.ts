import { expect } from 'chai';
import { seededRandom } from '../../../src/runtime/random.js';
import type { SimulatedProcess } from '../../../src/sim/core/process.js';
import { seedsOfRun } from '../../support/exhaustive.js';
import { SimulatedCluster } from '../../support/simulated-cluster.js';

/** Durations of the stalls and of the time between them, as on a machine with many busy processes. */
const stallMs = [50, 300] as const;
const runMs = [5, 50] as const;

describe('OmniPaxos on an overloaded machine', () => {
  for (const seed of seedsOfRun(1, 2))
    it(`keeps its leader although every process stalls for longer than an election timeout (seed ${seed})`, async () => {
      const cluster = await SimulatedCluster.start({ engine: 'omnipaxos', seed });
      const { time } = cluster.simulation;
      const random = seededRandom(seed);
      const stall = (process: SimulatedProcess): void => {
        process.pause();
        time.schedule(time.nowMs + random.between(...stallMs), () => {
          process.resume();
          time.schedule(time.nowMs + random.between(...runMs), () => stall(process));
        });
      };
      for (const { process } of cluster.machines) if (process !== undefined) stall(process);
      const clerk = cluster.clerk();
      const ballot = () => cluster.replica(1).engine.leader?.ballot;
      // The length of a round adapts to the stalls in this time.
      await cluster.pass(5000);
      const before = ballot();
      for (let write = 0; write < 50; write += 1) await cluster.run(clerk.put('key', String(write)));
      expect(ballot()).to.equal(before);
    });
});
