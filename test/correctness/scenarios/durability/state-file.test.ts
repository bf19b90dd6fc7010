import { setTimeout as sleep } from 'node:timers/promises';
import { expect } from 'chai';
import { variantsOfRun } from '../../../support/exhaustive.js';
import { isExhaustive } from '../../../support/run-settings.js';
import { onEachEngine } from './engines.js';
import { stateFilePoints } from './points.js';
import { ProcessCluster } from './process-cluster.js';
import { Workload } from './workload.js';

describe('durability', () => {
  onEachEngine('Killed during commits to the state file', ({ engine, random, observe }) =>
    // With this limit, a commit is nearly always in progress.
    ProcessCluster.with(
      { options: { engine, stateMemoryBytes: 1, logLimitSlots: 32, segmentBytes: 65_536 } },
      async (cluster) => {
        await cluster.kill(3);
        await Workload.during(observe(cluster), random, async (workload) => {
          for (const point of variantsOfRun(stateFilePoints, 2)) {
            cluster.start(3, { point, count: 1 });
            await cluster.waitForKill(3);
          }
          cluster.start(3);
          for (let round = 0; round < (isExhaustive ? 8 : 1); round += 1) {
            await cluster.waitUntilServing();
            await sleep(random.below(500));
            await cluster.kill(...cluster.ids);
            for (const id of cluster.ids) cluster.start(id);
          }
          await cluster.waitUntilServing();
          await workload.verify();
          expect(cluster.pointCounts()['state-committed']).to.be.above(3);
        });
      },
    ),
  );
});
