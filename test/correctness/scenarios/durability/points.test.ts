import { expect } from 'chai';
import type { EngineName } from '../../../../src/replica/engine/engine.js';
import type { Random } from '../../../../src/runtime/random.js';
import { isExhaustive, seed } from '../../../support/run-settings.js';
import { shuffled } from '../random-choices.js';
import type { Scenario } from '../report.js';
import { onEachEngine } from './engines.js';
import { checkedCluster } from './faults.js';
import { killAndRestart } from './kill-at-point.js';
import { pointKills, titleOf, type PointKill } from './point-kills.js';
import { pointsOf } from './points.js';
import { ProcessCluster } from './process-cluster.js';
import { isFullRun } from './rounds.js';
import { Workload } from './workload.js';

/** Selects one kill for each role in each situation. */
function sampleOf(kills: readonly PointKill[], random: Random): PointKill[] {
  const entries = shuffled(kills, random).map((kill) => [`${kill.situation} ${kill.role}`, kill] as const);
  return [...new Map(entries).values()];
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

/** An odd number of parts gives each of them both roles, which alternate in the list of kills. */
const partCount = 5;
/** With SYNOD_ROUNDS all parts run, and otherwise the one that the seed selects. */
const parts = isFullRun ? Array.from({ length: partCount }, (_, part) => part) : [seed % partCount];

describe('durability', () => {
  for (const part of parts) {
    onEachEngine(`Killed at named points${isExhaustive ? `, part ${part + 1}` : ''}`, async (scenario) => {
      const { engine, random } = scenario;
      const all = pointKills[engine];
      expect([...new Set(all.map(({ point }) => point))]).to.have.members([...pointsOf(engine)]);
      const chosen = isExhaustive
        ? all.filter((_, index) => index % partCount === part)
        : sampleOf(all, random);
      await killInOneCluster(chosen, engine, scenario);
    });
  }
});
