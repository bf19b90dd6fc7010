import { expect } from 'chai';
import { noOperation, OperationList } from '../../../src/check/linearizable/candidates.js';
import { SeenStates } from '../../../src/check/linearizable/seen-states.js';
import { emptyState, missingState, StateTable } from '../../../src/check/linearizable/state-table.js';
import { randomFor, seed } from '../../correctness/scenarios/report.js';
import { pick } from './random-history.js';

describe('the state table', () => {
  it(`maps equal values to one state, independent of their history (seed ${seed})`, () => {
    const random = randomFor('the state table');
    const table = new StateTable();
    const stateOf = new Map<string, number>([['', emptyState]]);
    const texts = [''];
    for (let step = 0; step < 20_000; step += 1) {
      const before = pick(random, texts);
      const suffix = pick(random, ['', 'a', 'b', 'ab', 'ba', 'é', 'aab']);
      const text = before.length > 40 ? suffix : before + suffix;
      const state = text === suffix ? table.of(text) : table.append(table.of(before), suffix);
      expect(table.text(state)).to.equal(text);
      if (stateOf.has(text)) expect(state, text).to.equal(stateOf.get(text));
      else expect([...stateOf.values()], text).to.not.include(state);
      if (!stateOf.has(text) && texts.length < 200) texts.push(text);
      if (stateOf.size < 400 || stateOf.has(text)) stateOf.set(text, state);
    }
  });

  it(`distinguishes values with equal hashes (seed ${seed})`, () => {
    const random = randomFor('values whose hashes are the same');
    const table = new StateTable();
    // Enough texts for about ten pairs with equal 32-bit hashes.
    const texts = new Set(Array.from({ length: 300_000 }, () => random.hex(12)));
    const states = new Set([...texts].map((text) => table.of(text)));
    expect(states.size).to.equal(texts.size);
  });

  it('distinguishes a missing key from an empty value, and appends to both', () => {
    const table = new StateTable();
    expect(table.of('')).to.equal(emptyState).and.to.not.equal(missingState);
    expect(table.append(missingState, '')).to.equal(emptyState);
    expect(table.append(missingState, 'x')).to.equal(table.of('x'));
  });

  it(`detects prefixes (seed ${seed})`, () => {
    const random = randomFor('what a value can grow into');
    const table = new StateTable();
    const states = [missingState, emptyState];
    for (let step = 0; step < 60; step += 1) {
      states.push(
        table.append(pick(random, states), pick(random, ['a', 'b', 'ab'])),
        table.of(pick(random, ['a', 'ab', 'b'])),
      );
    }
    for (const state of states) {
      for (const later of states) {
        const expected =
          state === missingState ||
          (later !== missingState && table.text(later).startsWith(table.text(state)));
        expect(table.isPrefixOf(state, later), `"${table.text(state)}" into "${table.text(later)}"`).to.equal(
          expected,
        );
      }
    }
  });
});

describe('the set of seen states', () => {
  it(`contains each sequence once, even with hash collisions (seed ${seed})`, () => {
    const random = randomFor('the set of seen states');
    const visited = new SeenStates();
    const reference = new Set<string>();
    for (let step = 0; step < 300_000; step += 1) {
      const numbers = Int32Array.from({ length: random.below(4) }, () =>
        random.below(step < 1000 ? 3 : 2 ** 31),
      );
      const text = numbers.join();
      expect(visited.add(numbers)).to.equal(!reference.has(text));
      reference.add(text);
    }
  });
});

describe('the list of operations', () => {
  it('restores removed operations in reverse order', () => {
    const list = new OperationList(6, [4, 0, 5, 2]);
    const members = () => {
      const found: number[] = [];
      for (let member = list.after(noOperation); member !== noOperation; member = list.after(member))
        found.push(member);
      return found;
    };
    expect(members()).to.deep.equal([4, 0, 5, 2]);
    for (const member of [0, 5, 4, 2]) list.remove(member);
    expect(members()).to.deep.equal([]);
    for (const member of [2, 4, 5]) list.restore(member);
    expect(members()).to.deep.equal([4, 5, 2]);
    list.restore(0);
    expect(members()).to.deep.equal([4, 0, 5, 2]);
  });
});
