import { expect } from 'chai';
import { seedsOfRun } from '../../support/exhaustive.js';
import { change, settled, withLearners } from '../member-scenarios.js';
import { evenDisks, Writers } from './writers.js';

for (const engine of ['paxos', 'omnipaxos'] as const) {
  for (const seed of seedsOfRun(1, 2))
    describe(`The replacement of a member of ${engine} (seed ${seed})`, () => {
      for (const state of ['lost', 'running'] as const) {
        it(`pauses the writes for at most 300 ms if the member is ${state}`, async () => {
          const cluster = await withLearners(engine, seed);
          const { syncLimitMs } = evenDisks.diskLatency;
          for (const machine of cluster.machines) machine.adjustSyncMs = (ms) => Math.min(ms, syncLimitMs);
          // The leader is the running member whose replacement costs most.
          const old = cluster.proposer;
          const staying = (old % 3) + 1;
          if (state === 'lost') {
            cluster.crash(old);
            await cluster.pass(2000);
          }
          const writers = await Writers.start(cluster, 3);
          await settled(cluster, staying, await change(cluster, staying, [4], [old]));
          await cluster.pass(1000);
          await writers.stop();
          expect(writers.longestPauseMs).to.be.at.most(300);
        });
      }
    });
}
