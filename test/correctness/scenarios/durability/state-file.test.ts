import { expect } from 'chai';
import { variantsOfRun } from '../../../support/exhaustive.js';
import { isExhaustive } from '../../../support/run-settings.js';
import { onOneEngine } from './engines.js';
import { stateFilePoints } from './points.js';
import { ProcessCluster } from './process-cluster.js';
import { roundCount } from './rounds.js';
import { Workload } from './workload.js';

/** A commit can end just before the signal arrives, so some kills miss. */
const killLimit = 20;

/** The commits that have begun and not ended, in running and in killed replicas. */
function openCommits(cluster: ProcessCluster): number {
  const counts = cluster.pointCounts();
  return counts['state-commit-begun'] - counts['state-committed'];
}

/** Kills and restarts all replicas until that has interrupted a commit. Returns the number of all interrupted commits. */
async function interruptCommit(
  cluster: ProcessCluster,
  workload: Workload,
  interruptedBefore: number,
): Promise<number> {
  for (let kills = 0; kills < killLimit; kills += 1) {
    await cluster.waitUntilServing();
    await workload.progress(30);
    await workload.until(
      'a commit is in progress',
      () => openCommits(cluster) > interruptedBefore || undefined,
    );
    await cluster.kill(...cluster.ids);
    const interrupted = openCommits(cluster);
    for (const id of cluster.ids) cluster.start(id);
    if (interrupted > interruptedBefore) return interrupted;
  }
  throw new Error(`none of ${killLimit} kills has interrupted a commit`);
}

describe('durability', () => {
  onOneEngine('Killed during commits to the state file', ({ engine, random, observe }) =>
    // With this limit, a commit is nearly always in progress.
    ProcessCluster.with(
      { options: { engine, stateMemoryBytes: 1, logLimitSlots: 32, segmentBytes: 65_536 } },
      async (cluster) => {
        await cluster.kill(3);
        await Workload.during(observe(cluster), random, async (workload) => {
          const points = variantsOfRun(stateFilePoints, 2);
          for (const point of points) {
            cluster.start(3, { point, count: 1 });
            await cluster.waitForKill(3);
          }
          cluster.start(3);
          let interrupted = points.includes('state-commit-begun') ? 1 : 0;
          for (let round = 0; round < (isExhaustive ? roundCount : 1); round += 1)
            interrupted = await interruptCommit(cluster, workload, interrupted);
          await cluster.waitUntilServing();
          await workload.verify();
          expect(cluster.pointCounts()['state-committed']).to.be.above(3);
        });
      },
    ),
  );
});
