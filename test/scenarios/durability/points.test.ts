import { expect } from 'chai';
import type { Random } from '../../../src/runtime/random.js';
import { isExhaustive } from '../../support/run-settings.js';
import { shuffled } from '../random-choices.js';
import { onEachEngine } from './engines.js';
import { checkedCluster } from './faults.js';
import { killAndRestart } from './kill-at-point.js';
import { formatPointCounts } from './point-counts.js';
import { isSlow, pointKills, titleOf, type PointKill } from './point-kills.js';
import { pointsOf } from './points.js';
import { ProcessCluster } from './process-cluster.js';
import { Workload } from './workload.js';

/** Selects one kill for each role in each situation that is reached quickly. */
function sampleOf(kills: readonly PointKill[], random: Random): PointKill[] {
  const quick = shuffled(kills, random).filter((kill) => !isSlow(kill));
  return [...new Map(quick.map((kill) => [`${kill.situation} ${kill.role}`, kill])).values()];
}

describe('durability', () => {
  onEachEngine('Killed at named points', ({ engine, random, observe }) =>
    ProcessCluster.with({ ...checkedCluster(engine), syncedOnly: true }, (cluster) =>
      Workload.during(observe(cluster), random, async (workload) => {
        const all = pointKills[engine];
        expect([...new Set(all.map(({ point }) => point))]).to.have.members([...pointsOf(engine)]);
        const kills = isExhaustive ? all : sampleOf(all, random);
        for (const kill of kills) {
          try {
            await killAndRestart(kill, cluster, workload, random);
            // The short run verifies once, at the end.
            if (isExhaustive) await workload.verify();
          } catch (error) {
            throw new Error(`killed at ${titleOf(kill)}: ${String(error)}`, { cause: error });
          }
        }
        const counts = cluster.pointCounts();
        if (isExhaustive) console.log(formatPointCounts(counts, pointsOf(engine)));
        for (const { point } of kills) expect(counts[point], point).to.be.above(0);
      }),
    ),
  );
});
