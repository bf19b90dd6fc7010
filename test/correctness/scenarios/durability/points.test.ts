import { expect } from 'chai';
import type { EngineName } from '../../../../src/replica/engine/engine.js';
import type { Random } from '../../../../src/runtime/random.js';
import { isExhaustive } from '../../../support/run-settings.js';
import { shuffled } from '../random-choices.js';
import type { Scenario } from '../report.js';
import { onEachEngine } from './engines.js';
import { checkedCluster } from './faults.js';
import { killAndRestart } from './kill-at-point.js';
import { isSlow, needsSnapshot, pointKills, titleOf, type PointKill } from './point-kills.js';
import { pointsOf } from './points.js';
import { ProcessCluster } from './process-cluster.js';
import { Workload } from './workload.js';

/** Selects one kill for each role in each situation that is reached quickly. */
function sampleOf(kills: readonly PointKill[], random: Random): PointKill[] {
  const quick = shuffled(kills, random).filter((kill) => !isSlow(kill));
  return [...new Map(quick.map((kill) => [`${kill.situation} ${kill.role}`, kill])).values()];
}

/** Assigns the kills to clusters. Those that need a snapshot come first in their cluster. */
function groupsOf(kills: readonly PointKill[]): PointKill[][] {
  const early = kills.filter(needsSnapshot);
  const groups: PointKill[][] = [];
  while (early.length > 2) groups.push(early.splice(0, 2));
  return [...groups, [...early, ...kills.filter((kill) => !needsSnapshot(kill))]];
}

const killInOneCluster = (
  kills: readonly PointKill[],
  engine: EngineName,
  { random, observe }: Scenario,
): Promise<void> =>
  ProcessCluster.with({ ...checkedCluster(engine), syncedOnly: true }, (cluster) =>
    Workload.during(observe(cluster), random, async (workload) => {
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
      for (const { point } of kills) expect(counts[point], point).to.be.above(0);
    }),
  );

/** All kills of an engine can take an hour on a busy machine, so each part has its own timeout. */
const parts = isExhaustive ? 6 : 1;

describe('durability', () => {
  for (let part = 0; part < parts; part += 1) {
    onEachEngine(`Killed at named points${isExhaustive ? `, part ${part + 1}` : ''}`, async (scenario) => {
      const { engine, random } = scenario;
      const all = pointKills[engine];
      expect([...new Set(all.map(({ point }) => point))]).to.have.members([...pointsOf(engine)]);
      const chosen = isExhaustive ? all.filter((_, index) => index % parts === part) : sampleOf(all, random);
      for (const kills of groupsOf(chosen)) await killInOneCluster(kills, engine, scenario);
    });
  }
});
