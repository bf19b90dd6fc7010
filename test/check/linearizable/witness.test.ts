import { expect } from 'chai';
import { readFileSync } from 'node:fs';
import type { HistoryEntry } from '../../../src/check/history/history.js';
import { parseHistory } from '../../../src/check/history/json-lines.js';
import { Budget } from '../../../src/check/linearizable/budget.js';
import { checkLinearizable } from '../../../src/check/linearizable/linearizable.js';
import { exhaustiveRules, Search } from '../../../src/check/linearizable/search.js';
import { timedOperations } from '../../../src/check/linearizable/timed-operations.js';
import { matchesWitnessOrder, type WitnessOrder } from '../../../src/check/linearizable/witness.js';
import type { WriteOperation } from '../../../src/state/operation.js';
import { shuffled } from '../../correctness/scenarios/random-choices.js';
import { randomFor, seed } from '../../correctness/scenarios/report.js';
import { ScriptedClient } from '../../support/history-entries.js';
import { mutateHistory, randomLegalHistory } from './random-history.js';
import { isLinearizable } from './reference-checker.js';

const client = new ScriptedClient('a');
const other = new ScriptedClient('b');

/** The witness order of a store that applied these writes in this order. */
const inOrder =
  (writes: readonly HistoryEntry[]): WitnessOrder =>
  (write: WriteOperation) => {
    const at = writes.findIndex(({ operation }) => operation === write);
    return at < 0 ? undefined : at;
  };
const isLegal = (history: readonly HistoryEntry[], writes: readonly HistoryEntry[]): boolean =>
  matchesWitnessOrder(timedOperations(history), inOrder(writes));

describe('the witness order', () => {
  const [first, second] = [client.put('1', 0, 10), other.put('2', 0, 10)];

  it('is legal if every Get can be placed in it', () => {
    const history = [first, second, client.get('1', 2, 3), client.get('2', 4, 12)];
    expect(isLegal(history, [first, second])).to.equal(true);
    expect(isLegal(history, [second, first])).to.equal(false);
  });

  it('is not legal if it contradicts real time', () => {
    const later = client.put('3', 20, 30);
    expect(isLegal([first, later, client.get('1', 40, 50)], [later, first])).to.equal(false);
    expect(isLegal([first, later, client.get('3', 40, 50)], [first, later])).to.equal(true);
  });

  it('must contain every answered write, but not those with unknown outcome', () => {
    expect(isLegal([first, second], [first])).to.equal(false);
    const unknown = client.put('4', 0);
    expect(isLegal([first, unknown], [first])).to.equal(true);
    expect(isLegal([first, unknown, client.get('4', 20, 21)], [first, unknown])).to.equal(true);
    expect(isLegal([first, unknown, client.get('4', 20, 21)], [first])).to.equal(false);
  });

  it('is ignored if it is not legal', () => {
    const history = [first, second, client.get('1', 2, 3), client.get('2', 4, 12)];
    const { kind } = checkLinearizable(history, {}, inOrder([second, first]));
    expect(kind).to.equal('linearizable');
    const wrong = [...history, client.get('1', 20, 21)];
    expect(checkLinearizable(wrong, {}, inOrder([first, second])).kind).to.equal('violated');
  });

  it(`never makes an illegal history legal, and is accepted if it is a linearization (seed ${seed})`, () => {
    const random = randomFor('the witness order');
    let legalCount = 0;
    for (let number = 0; number < 4000; number += 1) {
      const legal = randomLegalHistory(random, {
        clients: 1 + random.below(4),
        operations: 3 + random.below(5),
        keys: 1,
        kinds: ['get', 'get', 'put', 'append', 'put-hash'],
        value: () => ['', 'a', 'b'][random.below(3)] ?? '',
        unknownPercent: 20,
        halfCallTime: 1 + random.below(6),
      });
      const history = number % 2 === 0 ? legal : mutateHistory(random, legal);
      const writes = history.filter(({ operation }) => operation.kind !== 'get');
      if (isLegal(history, shuffled(writes, random))) {
        legalCount += 1;
        expect(isLinearizable(history), JSON.stringify(history)).to.equal(true);
      }
      const found = new Search(timedOperations(history), new Budget({}), exhaustiveRules).run();
      if (found.kind !== 'order') continue;
      const reported = found.order.filter(({ operation }) => operation.kind !== 'get');
      expect(isLegal(history, reported), JSON.stringify(history)).to.equal(true);
    }
    expect(legalCount).to.be.above(200);
  });

  // From a simulated run: nine unobserved Appends, and an unanswered PutHash that may have hashed any of them.
  it('decides a history that the search cannot', () => {
    const file = new URL('../../../../test/check/linearizable/unobserved-hash.jsonl', import.meta.url);
    const history = parseHistory(readFileSync(file, 'utf8'));
    expect(checkLinearizable(history, { stepLimit: 300_000 }).kind).to.equal('unknown');
    const order = readFileSync(
      new URL('../../../../test/check/linearizable/unobserved-hash.txt', import.meta.url),
      'utf8',
    ).split('\n');
    const witnessOrder: WitnessOrder = ({ value }) => {
      const at = order.indexOf(value);
      return at < 0 ? undefined : at;
    };
    expect(checkLinearizable(history, {}, witnessOrder)).to.include({ kind: 'linearizable', steps: 0 });
  });
});
