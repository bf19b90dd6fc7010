import { expect } from 'chai';
import { replayCommand } from '../../src/cli/sim/replay.js';
import { missingActivity } from '../../src/sim/coverage.js';
import { defaultOperations, defaultReplicas } from '../../src/sim/defaults.js';
import { simulateTwice } from '../../src/sim/determinism.js';
import { describeFault } from '../../src/sim/faults/fault.js';
import { seedResultOf, simulatedEngines } from '../../src/sim/seed-result.js';
import { simulate, type Outcome } from '../../src/sim/simulate.js';
import { addSeed, emptyTotals, type Totals } from '../../src/sim/totals.js';
import { seedsOfRun, variantsOfRun } from '../support/exhaustive.js';
import { seed as firstSeed } from '../support/run-settings.js';

const seedCount = seedsOfRun(4, 7).length;
/** A few seeds can all be dead ends or have long outages, so further ones follow until most operations have finished. */
const seedLimit = seedCount + 40;
/** Far more than a seed takes on a busy machine. */
const seedLimitMs = 20_000;

const minShareFinished = 0.9;
const haveMostFinished = ({ operations }: Totals): boolean =>
  operations.finished > minShareFinished * operations.begun;

/** Fails with the command line that replays the seed, and its counters. */
function expectPassed({ plan, verdict }: Outcome): void {
  if (verdict.kind !== 'failed') return;
  const { engine, seed, faults } = plan;
  const replay = replayCommand({ engine, seed, replicas: defaultReplicas, operations: defaultOperations });
  const lines = faults.map((fault, number) => `  ${number}: ${describeFault(fault)}`);
  expect.fail([`${replay}  # ${verdict.check}: ${verdict.message}`, ...lines].join('\n'));
}

describe('simulated clusters', () => {
  for (const engine of simulatedEngines) {
    it(`of ${engine} hold all invariants under random faults`, async function () {
      this.timeout(10_000 + seedLimitMs * seedLimit);
      this.slow(60_000);
      let sums = emptyTotals(engine);
      while (sums.seeds < seedLimit) {
        if (sums.seeds === seedCount && haveMostFinished(sums)) break;
        const outcome = await simulate({ engine, seed: firstSeed + sums.seeds, hasTrace: false });
        expectPassed(outcome);
        sums = addSeed(sums, seedResultOf(outcome));
      }
      const { operations, deadEnds } = sums;
      console.log(
        `    seeds ${firstSeed} to ${firstSeed + sums.seeds - 1}, ${operations.finished} operations, ${deadEnds} dead ends`,
      );
      expect(missingActivity(sums)).to.deep.equal([]);
      // Too few seeds for minimum coverage, but most operations must finish.
      expect(operations.finished).to.be.above(minShareFinished * operations.begun);
    });
  }

  for (const engine of variantsOfRun(simulatedEngines)) {
    it(`of ${engine} are deterministic`, async function () {
      this.timeout(4 * seedLimitMs);
      expectPassed(await simulateTwice({ engine, seed: firstSeed }));
    });
  }

  it('differ between seeds', async () => {
    const hashes = [1, 2, 3].map(
      async (seed) => (await simulate({ engine: 'paxos', seed, steps: 500 })).traceHash,
    );
    expect(new Set(await Promise.all(hashes)).size).to.equal(3);
  });

  it('end after the given number of events', async () => {
    const { steps, verdict } = await simulate({ engine: 'omnipaxos', seed: 1, steps: 700 });
    expect([steps, verdict.kind]).to.deep.equal([700, 'passed']);
  });
});
