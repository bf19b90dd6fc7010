import { expect } from 'chai';
import type { FaultPolicy } from '../../../src/sim/faults/fault.js';
import { drawPlan } from '../../../src/sim/plan.js';
import { simulate, type Outcome } from '../../../src/sim/simulate.js';
import { itWhenExhaustive } from '../../support/exhaustive.js';

const engine = 'primary-backup';
const outsideFaultModel = 'runs outside the fault model';
/** Far more seeds than needed to see both policies and a dead end. */
const seedLimit = 40;

/** Outcomes of successive seeds with this policy. */
async function* outcomesOf(faultPolicy: FaultPolicy): AsyncGenerator<Outcome> {
  for (let seed = 1; seed <= seedLimit; seed += 1) {
    if (drawPlan({ engine, seed }).faultPolicy === faultPolicy) yield await simulate({ engine, seed });
  }
}

describe('simulated clusters of primary-backup', () => {
  it('outside the fault model either pass or end in a reported dead end', async () => {
    for await (const { verdict, tally, plan } of outcomesOf('unrestricted')) {
      expect(verdict.kind, `seed ${plan.seed}`).not.to.equal('failed');
      if (verdict.kind !== 'dead-end') continue;
      expect(tally[outsideFaultModel]).to.equal(1);
      expect(verdict.message).to.match(
        /^view \d+(: the only servers? with the data| is waiting for its primary)/,
      );
      return;
    }
    expect.fail(`no dead end in ${seedLimit} seeds`);
  });

  it('within the fault model finish every call, across view changes and state transfers', async () => {
    let views = 0;
    for await (const { verdict, tally, plan } of outcomesOf('within-fault-model')) {
      if (tally[outsideFaultModel] !== undefined) continue;
      expect(verdict, `seed ${plan.seed}`).to.deep.equal({ kind: 'passed' });
      expect(tally['operations finished']).to.be.above(150);
      expect(tally['snapshot-installed']).to.be.above(0);
      views += tally['elections'] ?? 0;
      if (views > 20) return;
    }
    expect.fail(`${views} views in ${seedLimit} seeds`);
  });

  itWhenExhaustive('are deterministic', async () => {
    const [one, other] = [await simulate({ engine, seed: 1 }), await simulate({ engine, seed: 1 })];
    expect(one.traceHash).to.equal(other.traceHash);
    expect(one.steps).to.equal(other.steps);
  });
});
