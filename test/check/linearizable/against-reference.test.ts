import { expect } from 'chai';
import type { HistoryEntry } from '../../../src/check/history/history.js';
import { Budget } from '../../../src/check/linearizable/budget.js';
import { checkLinearizable, type Violation } from '../../../src/check/linearizable/linearizable.js';
import { Search } from '../../../src/check/linearizable/search.js';
import { timedOperations } from '../../../src/check/linearizable/timed-operations.js';
import type { Random } from '../../../src/runtime/random.js';
import { randomFor, seed } from '../../correctness/scenarios/report.js';
import { ScriptedClient } from '../../support/history-entries.js';
import { chainedHash } from '../../support/reference-fnv.js';
import { mutateHistory, pick, randomLegalHistory } from './random-history.js';
import { isLinearizable, valueAfter } from './reference-checker.js';
import { isExhaustive } from '../../support/run-settings.js';

const histories = isExhaustive ? 24_000 : 8000;
const kinds = ['get', 'get', 'get', 'put', 'append', 'put-hash'] as const;

function smallHistory(random: Random): HistoryEntry[] {
  return randomLegalHistory(random, {
    clients: 1 + random.below(4),
    operations: 3 + random.below(5),
    keys: 1 + random.below(2),
    kinds: pick(random, [
      kinds,
      ['get', 'get', 'append'],
      ['get', 'put'],
      ['put-hash', 'put-hash', 'get'],
      // Few reads, so most writes are not observed.
      ['get', 'put', 'append', 'append'],
    ]),
    // Few distinct values, one of them empty, so that an observed value may come from several writes.
    value: () => pick(random, ['', 'a', 'b', 'ab']),
    unknownPercent: pick(random, [0, 0, 30, 60]),
    halfCallTime: 1 + random.below(6),
  });
}

/** The history as known after the answers at this time. Answers at one instant are unordered. */
const knownAfter = (history: readonly HistoryEntry[], at: number, alsoAt: boolean): HistoryEntry[] =>
  history
    .filter(({ calledAt }) => calledAt <= at)
    .map((entry) =>
      entry.end.kind === 'answered' && (entry.end.at < at || (alsoAt && entry.end.at === at))
        ? entry
        : { ...entry, end: { kind: 'unknown' } },
    );

/** Checks an explanation against the reference checker. */
function expectExplained(history: readonly HistoryEntry[], violation: Violation): void {
  const { key, culprit, prefix, valueBefore, narrowed } = violation;
  const onKey = history.filter(({ operation }) => operation.key === key);
  if (culprit.end.kind !== 'answered') throw new Error('the culprit has no answer');
  const { at } = culprit.end;
  expect(narrowed).to.equal(true);
  expect(onKey).to.include(culprit);
  expect(isLinearizable(knownAfter(onKey, at, true)), 'with the culprit').to.equal(false);
  expect(isLinearizable(knownAfter(onKey, at, false)), 'without the culprit').to.equal(true);
  expect(new Set(prefix).size).to.equal(prefix.length);
  const before = onKey.filter(({ operation, end }) => operation.kind !== 'get' || end.kind === 'answered');
  for (const entry of before) {
    if (entry.end.kind === 'answered' && entry.end.at < at) expect(prefix).to.include(entry);
  }
  // Operations not answered yet may have run, with any answer.
  const known = prefix.map((entry): HistoryEntry =>
    entry.end.kind === 'answered' && entry.end.at < at ? entry : { ...entry, end: { kind: 'unknown' } },
  );
  valueAfter(known);
  const place = prefix.indexOf(culprit);
  expect(valueAfter(known.slice(0, place < 0 ? undefined : place))).to.equal(valueBefore);
}

/** Whether a search without hash collisions finds an order. */
const hasOrderWithoutCollisions = (history: readonly HistoryEntry[]): boolean =>
  [...new Set(history.map(({ operation }) => operation.key))].every((key) => {
    const operations = timedOperations(history.filter(({ operation }) => operation.key === key));
    const rules = {
      allowsHashCollisions: false,
      unobservedHashLimit: Infinity,
      groupsUnobservedWrites: false,
    };
    return new Search(operations, new Budget({}), rules).run().kind === 'order';
  });

describe('the checker and the reference checker', () => {
  it(`agree on random histories, and violations are explained correctly (seed ${seed})`, () => {
    const random = randomFor('the checker and the reference checker');
    const found = { linearizable: 0, violated: 0 };
    for (let number = 0; number < histories; number += 1) {
      const legal = smallHistory(random);
      const history = number % 2 === 0 ? legal : mutateHistory(random, legal);
      if (history.length === 0) continue;
      const verdict = checkLinearizable(history);
      const description = `history ${number} of seed ${seed}: ${JSON.stringify(history)}`;
      const expected = isLinearizable(history) ? 'linearizable' : 'violated';
      expect(verdict.kind, description).to.equal(expected);
      expect(hasOrderWithoutCollisions(history), `quickly, ${description}`).to.equal(
        expected === 'linearizable',
      );
      found[expected] += 1;
      if (number % 2 === 0) expect(verdict.kind, description).to.equal('linearizable');
      if (verdict.kind !== 'violated') continue;
      try {
        expectExplained(history, verdict.violation);
      } catch (error) {
        throw new Error(description, { cause: error });
      }
    }
    console.log(`      ${found.linearizable} linearizable, ${found.violated} violated`);
    expect(found.violated).to.be.at.least(histories / 5);
    expect(found.linearizable).to.be.at.least(histories / 5);
  });

  it('allow two PutHashes with equal input to leave the same hash', () => {
    const client = new ScriptedClient('a');
    const [hash, complete] = [chainedHash('', 'a'), chainedHash('x', 'yz')];
    for (const history of [
      [
        client.putHash('a', '', 0, 1),
        client.put('', 2, 3),
        client.putHash('a', '', 4),
        client.get(hash, 6, 7),
      ],
      [
        client.put('x', 0, 1),
        client.putHash('yz', 'x', 2, 3),
        client.put('xy', 4, 5),
        client.putHash('z', '', 6),
        client.get(complete, 8, 9),
      ],
    ]) {
      expect(hasOrderWithoutCollisions(history)).to.equal(true);
      expect(isLinearizable(history)).to.equal(true);
    }
  });
});
