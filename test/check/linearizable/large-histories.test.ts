import { expect } from 'chai';
import type { HistoryEntry } from '../../../src/check/history/history.js';
import type { CheckLimits } from '../../../src/check/linearizable/budget.js';
import { checkLinearizable, type Verdict } from '../../../src/check/linearizable/linearizable.js';
import type { Random } from '../../../src/runtime/random.js';
import { randomFor, seed } from '../../correctness/scenarios/report.js';
import { randomLegalHistory, type RandomHistoryOptions } from './random-history.js';
import { variantsOfRun } from '../../support/exhaustive.js';

const mixed: RandomHistoryOptions = {
  clients: 16,
  operations: 5000,
  keys: 20,
  kinds: ['get', 'get', 'put', 'append', 'put-hash'],
  value: (number) => `v${number} `,
  unknownPercent: 0,
  halfCallTime: 50,
};
const oneKey: RandomHistoryOptions = { ...mixed, keys: 1 };
const appends: RandomHistoryOptions = {
  ...oneKey,
  operations: 3840,
  kinds: ['get', 'append', 'append', 'append', 'append', 'append'],
};

const chain: RandomHistoryOptions = { ...oneKey, kinds: ['put-hash', 'put-hash', 'put-hash', 'get'] };
const fiveValues: RandomHistoryOptions = {
  ...oneKey,
  kinds: ['get', 'put'],
  value: (number) => `${number % 5}`,
};

function timed(history: readonly HistoryEntry[], limits: CheckLimits = {}): Verdict {
  const startMs = performance.now();
  // Limited in steps instead of time, so that the result does not depend on the load of the machine.
  const verdict = checkLinearizable(history, limits);
  const ms = Math.round(performance.now() - startMs);
  console.log(`      ${history.length} operations, ${verdict.steps} steps, ${ms} ms: ${verdict.kind}`);
  return verdict;
}

/** Limit for locating a violation. */
const narrowingLimits: CheckLimits = { stepLimit: 2_000_000 };

const answeredAt = ({ end }: HistoryEntry): number => (end.kind === 'answered' ? end.at : Infinity);

const showsValue = ({ end }: HistoryEntry): boolean => end.kind === 'answered' && end.answer.kind === 'get';

/** Replaces the answer of a late Get by an earlier value: a stale read. */
function withStaleRead(
  random: Random,
  history: readonly HistoryEntry[],
): {
  readonly history: HistoryEntry[];
  readonly stale: HistoryEntry;
} {
  const reads = history.filter((entry) => showsValue(entry) && entry.calledAt > 1000);
  for (let attempt = 0; attempt < 1000; attempt += 1) {
    const [fresh, old] = [reads[random.below(reads.length)]!, reads[random.below(reads.length)]!];
    const written = history.some(
      ({ operation, calledAt, end }) =>
        operation.key === fresh.operation.key &&
        (operation.kind === 'put' || operation.kind === 'put-hash') &&
        end.kind === 'answered' &&
        old.end.kind === 'answered' &&
        calledAt > old.end.at &&
        end.at < fresh.calledAt,
    );
    if (fresh.operation.key !== old.operation.key || !written) continue;
    if (fresh.end.kind !== 'answered' || old.end.kind !== 'answered') continue;
    const stale: HistoryEntry = { ...fresh, end: { ...fresh.end, answer: old.end.answer } };
    return { history: history.map((entry) => (entry === fresh ? stale : entry)), stale };
  }
  throw new Error('no read can be made stale');
}

describe('large histories', () => {
  const legal: readonly (readonly [string, RandomHistoryOptions])[] = [
    ['16 clients, 5,000 operations over 20 keys', mixed],
    ['the same with 4 of 100 outcomes unknown', { ...mixed, unknownPercent: 4 }],
    ['16 clients, 5,000 operations on one key', oneKey],
    ['16 clients, Puts of 5 values and Gets on one key', fiveValues],
    ['16 clients, PutHashes on one key, 2 of 100 outcomes unknown', { ...chain, unknownPercent: 2 }],
    ['16 clients, 3,200 Appends and Gets on one key', appends],
    [
      'the same with a Get in 200',
      { ...appends, kinds: ['get', ...Array.from({ length: 200 }, () => 'append' as const)] },
    ],
    ['the same with 3 of 100 outcomes unknown', { ...appends, unknownPercent: 3 }],
  ];
  for (const [name, options] of variantsOfRun(legal, 2)) {
    it(`are found linearizable: ${name} (seed ${seed})`, () => {
      const verdict = timed(randomLegalHistory(randomFor(name), options));
      expect(verdict.kind).to.equal('linearizable');
    });
  }

  const staleReads = [
    ['over 20 keys', mixed],
    ['over 20 keys, with unknown outcomes', { ...mixed, unknownPercent: 5 }],
    ['on one key', oneKey],
    ['in a chain of PutHashes', chain],
    ['in a shorter one, with unknown outcomes', { ...chain, operations: 2000, unknownPercent: 2 }],
  ] as const;
  for (const [name, options] of variantsOfRun(staleReads, 3)) {
    it(`are found violated by one stale read ${name} (seed ${seed})`, () => {
      const random = randomFor(`one stale read ${name}`);
      const { history, stale } = withStaleRead(random, randomLegalHistory(random, options));
      const verdict = timed(history, narrowingLimits);
      if (verdict.kind !== 'violated') throw new Error(`it is ${verdict.kind}`);
      const { key, culprit, narrowed, prefix } = verdict.violation;
      expect(key).to.equal(stale.operation.key);
      // With unanswered PutHashes, the search may reach its limit before it locates the culprit, which is then not
      // before the stale read.
      if (options.unknownPercent === 0) expect(narrowed).to.equal(true);
      expect(answeredAt(culprit)).to.be.at.least(answeredAt(stale));
      console.log(
        `      ${prefix.length} operations before the culprit, which ${culprit === stale ? 'is' : 'is not'} the stale read`,
      );
    });
  }
});
