import { expect } from 'chai';
import {
  counterGroups,
  minSeedsForCoverage,
  missedCoverage,
  missingActivity,
  requiredCounters,
} from '../../src/sim/coverage.js';
import { simulatedEngines, type SeedResult } from '../../src/sim/seed-result.js';
import {
  addSeed,
  emptyTotals,
  mergeTotals,
  occurrenceOf,
  totals,
  type Totals,
} from '../../src/sim/totals.js';
import { resultOf, type ResultOptions } from './seed-results.js';

const failed = { kind: 'failed', check: 'linearizability', message: 'no order', atMs: 1 } as const;
const deadEnd = { kind: 'dead-end', message: 'no server has the data' } as const;

const totalsOf = (results: readonly SeedResult[]): Totals =>
  results.reduce(addSeed, emptyTotals(results[0]!.engine));

/** Enough equal seeds for the minimum coverage, with overrides. */
const many = (count: number, options: (seed: number) => ResultOptions = () => ({})): Totals =>
  totalsOf(Array.from({ length: count }, (_result, seed) => resultOf({ seed, ...options(seed) })));

describe('totals', () => {
  it('count seeds by their verdicts, and name those that failed', () => {
    const sums = totalsOf([
      resultOf({ seed: 9, verdict: failed }),
      resultOf({ seed: 1 }),
      resultOf({ seed: 2, verdict: deadEnd }),
      resultOf({ seed: 3, verdict: failed }),
    ]);
    expect(sums).to.include({ seeds: 4, passed: 1, deadEnds: 1, steps: 4000, simulatedMs: 80_000 });
    expect(sums.failed).to.deep.equal([
      { seed: 3, check: 'linearizability' },
      { seed: 9, check: 'linearizability' },
    ]);
  });

  it('sum the counters, and the seeds in which each occurred', () => {
    const sums = totalsOf([4, 0, 3].map((elections) => resultOf({ tally: { elections } })));
    expect(occurrenceOf(sums, 'elections')).to.deep.equal({ count: 7, seeds: 2 });
    expect(occurrenceOf(sums, 'nothing of the kind')).to.deep.equal({ count: 0, seeds: 0 });
  });

  it('count operations of seeds that passed only', () => {
    const lost = { 'operations finished': 50, 'operations certainly not executed': 150 };
    const sums = totalsOf([resultOf(), resultOf({ verdict: deadEnd, tally: lost, clients: 1 })]);
    expect(sums.operations).to.deep.equal({ begun: 212, finished: 210 });
    expect(sums.fewest).to.deep.equal({ operations: 212, clients: 5, faultsDrawn: 12 });
  });

  it('do not depend on grouping and order', () => {
    const results = Array.from({ length: 20 }, (_result, seed) =>
      resultOf({
        seed,
        tally: { [`kind ${seed % 3}`]: seed },
        clients: 4 + (seed % 5),
        faultsDrawn: 10 + seed,
      }),
    );
    const whole = totalsOf(results);
    const backwards = [...results].reverse();
    const parts = mergeTotals(totalsOf(backwards.slice(0, 7)), totalsOf(backwards.slice(7)));
    expect(parts).to.deep.equal(whole);
    expect(mergeTotals(emptyTotals('paxos'), whole)).to.deep.equal(whole);
  });

  it('cannot be merged across engines', () => {
    expect(() => mergeTotals(emptyTotals('paxos'), emptyTotals('omnipaxos'))).to.throw(
      RangeError,
      /paxos and omnipaxos cannot be merged/,
    );
  });

  it('match their schema', () => {
    const sums = totalsOf([resultOf({ verdict: failed }), resultOf()]);
    expect(totals.parse(JSON.parse(JSON.stringify(sums)))).to.deep.equal(sums);
    expect(totals.parse(emptyTotals('paxos'))).to.deep.equal(emptyTotals('paxos'));
  });
});

describe('minimum coverage', () => {
  it('is met if every counter occurs in every seed', () => {
    for (const engine of simulatedEngines) {
      const sums = many(minSeedsForCoverage, () => ({ engine }));
      expect([...missedCoverage(sums), ...missingActivity(sums)]).to.deep.equal([]);
    }
  });

  it('applies only to enough seeds', () => {
    expect(missedCoverage(many(minSeedsForCoverage - 1, () => ({ clients: 1 })))).to.deep.equal([]);
    expect(missedCoverage(many(minSeedsForCoverage, () => ({ clients: 1 })))).to.have.length(1);
  });

  for (const engine of simulatedEngines) {
    it(`names each ${engine} counter that occurs in less than a tenth of the seeds`, () => {
      const sums = many(400, () => ({ engine }));
      for (const kind of requiredCounters(engine)) {
        const rare = { ...sums, happened: { ...sums.happened, [kind]: { count: 190, seeds: 38 } } };
        const enough = { ...sums, happened: { ...sums.happened, [kind]: { count: 40, seeds: 40 } } };
        expect(missedCoverage(rare), kind).to.deep.equal([
          `${kind}: in 9.5 % of the seeds; expected at least 10 %`,
        ]);
        expect(missedCoverage(enough), kind).to.deep.equal([]);
      }
    });
  }

  const tooLittle: readonly (readonly [string, (seed: number) => ResultOptions, RegExp])[] = [
    [
      'unfinished operations',
      () => ({ tally: { 'operations unknown': 20 } }),
      /^operations finished: 91\.3 %; expected at least 95 %$/,
    ],
    [
      'one seed with few operations',
      (seed) => (seed === 5 ? { tally: { 'operations finished': 190 } } : {}),
      /^operations begun in the seed with the fewest: 192; expected at least 200$/,
    ],
    [
      'one seed with few clients',
      (seed) => (seed === 5 ? { clients: 3 } : {}),
      /^clients in the seed with the fewest: 3; expected at least 4$/,
    ],
    [
      'one seed with few faults drawn',
      (seed) => (seed === 5 ? { faultsDrawn: 9 } : {}),
      /^faults drawn in the seed with the fewest: 9; expected at least 10$/,
    ],
    [
      'faults that were not injected',
      (seed) => ({ tally: { faults: seed % 2 === 0 ? 8 : 11 } }),
      /^faults that happened, on average: 9.5; expected at least 10$/,
    ],
  ];
  for (const [name, options, pattern] of tooLittle) {
    it(`names ${name}`, () => {
      const missed = missedCoverage(many(minSeedsForCoverage, options));
      expect(missed).to.have.length(1);
      expect(missed[0]).to.match(pattern);
    });
  }

  it('counts dead ends separately', () => {
    const sums = many(minSeedsForCoverage, (seed) =>
      seed < 30 ? { verdict: deadEnd, tally: { 'operations finished': 0, 'operations unknown': 60 } } : {},
    );
    expect(missedCoverage(sums)).to.deep.equal([]);
  });

  it('names missing activity for any number of seeds', () => {
    const nothing = { 'operations finished': 0, faults: 0, 'messages delivered': 0 };
    const lines = missingActivity(totalsOf([resultOf({ tally: nothing })]));
    expect(lines.map((line) => line.split(':')[0])).to.deep.equal(Object.keys(nothing));
    expect(missingActivity(emptyTotals('paxos'))).to.have.length(3);
  });
});

describe('required counters', () => {
  it('appear in exactly one group', () => {
    const grouped = counterGroups.flatMap(({ counters }) => counters);
    expect(grouped).to.have.length(new Set(grouped).size);
    for (const engine of simulatedEngines) expect(grouped).to.include.members([...requiredCounters(engine)]);
  });
});
