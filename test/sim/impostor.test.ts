import { expect } from 'chai';
import { simulate } from '../../src/sim/simulate.js';
import { seedsOfRun } from '../support/exhaustive.js';
import { seed as firstSeed } from '../support/run-settings.js';

const seedCount = seedsOfRun(2, 2).length;
/** A short simulation may forge nothing, so further seeds follow until there are enough forged messages. */
const seedLimit = seedCount + 10;

describe('simulated clusters that receive impossible messages in the name of their replicas', () => {
  for (const engine of ['paxos', 'omnipaxos'] as const) {
    it(`hold all invariants with ${engine}`, async function () {
      this.timeout(10_000 + 20_000 * seedLimit);
      let forged = 0;
      for (let run = 0; run < (forged > seedCount ? seedCount : seedLimit); run += 1) {
        const seed = firstSeed + run;
        const { verdict, tally } = await simulate({ engine, seed, hasImpostor: true });
        forged += tally['messages forged'] ?? 0;
        if (verdict.kind === 'failed') expect.fail(`seed ${seed}: ${verdict.check}: ${verdict.message}`);
      }
      expect(forged).to.be.above(seedCount);
    });
  }
});
