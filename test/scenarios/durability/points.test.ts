import { expect } from 'chai';
import { shuffled } from '../random-choices.js';
import { scenario } from '../report.js';
import { smallLogOptions } from './faults.js';
import { formatPointCounts } from './point-counts.js';
import { killAndRestart, killAtPoint, killDuringTruncation, type PointKill } from './point-kill.js';
import { points } from './points.js';
import { ProcessCluster } from './process-cluster.js';
import { isFullRun } from './rounds.js';
import { Workload } from './workload.js';

const suite = 'durability';
const timeoutMs = isFullRun ? 1_500_000 : 240_000;
/** Number of points tested in the short run. */
const sampleSize = 4;
/** A log is truncated during the absence of a replica only after thousands of slots. */
const isSlow = (kill: PointKill): boolean => kill.scenario !== undefined;

describe('durability', () => {
  scenario(suite, 'Killed at named points', timeoutMs, ({ random, observe }) =>
    ProcessCluster.with({ options: smallLogOptions, syncedOnly: true }, (cluster) =>
      Workload.during(observe(cluster), random, async (workload) => {
        const all = [...points.map(killAtPoint), killDuringTruncation];
        const quick = all.filter((kill) => !isSlow(kill));
        const kills = isFullRun ? all : shuffled(quick, random).slice(0, sampleSize);
        for (const kill of kills) {
          try {
            await killAndRestart(kill, cluster, workload, random);
            // The short run verifies once, at the end.
            if (isFullRun) await workload.verify();
          } catch (error) {
            throw new Error(`killed at ${kill.title}: ${String(error)}`, { cause: error });
          }
        }
        const counts = cluster.pointCounts();
        console.log(formatPointCounts(counts));
        for (const { point } of kills) expect(counts[point], point).to.be.above(0);
      }),
    ),
  );
});
