import { expect } from 'chai';
import { simulate } from '../../src/sim/simulate.js';
import { isExhaustive, seed as firstSeed } from '../support/run-settings.js';

const seedCount = Number(process.env['SYNOD_SEEDS'] ?? (isExhaustive ? 15 : 2));

describe('simulated clusters that receive impossible messages in the name of their replicas', () => {
  for (const engine of ['paxos', 'omnipaxos'] as const) {
    it(`hold all invariants with ${engine}`, async function () {
      this.timeout(10_000 + 20_000 * seedCount);
      let forged = 0;
      for (let seed = firstSeed; seed < firstSeed + seedCount; seed += 1) {
        const { verdict, tally } = await simulate({ engine, seed, hasImpostor: true });
        forged += tally['messages forged'] ?? 0;
        if (verdict.kind === 'failed') expect.fail(`seed ${seed}: ${verdict.check}: ${verdict.message}`);
      }
      expect(forged).to.be.above(seedCount);
    });
  }
});
