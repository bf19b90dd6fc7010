import { expect } from 'chai';
import * as fc from 'fast-check';
import { LogEntries } from '../../../src/engines/omnipaxos/accepted-log.js';
import { textOf, valueOf } from '../../support/paxos-values.js';
import { thrown } from '../../support/rejection.js';

const entriesOf = (floor: number, ...texts: string[]) => new LogEntries(floor, texts.map(valueOf));
const textsOf = (entries: LogEntries) =>
  Array.from({ length: entries.end - entries.floor }, (_, index) =>
    textOf(entries.at(entries.floor + index)!),
  );

describe('LogEntries', () => {
  it('finds exactly the entries that it holds', () => {
    const entries = entriesOf(4, 'a', 'bb');
    expect([entries.floor, entries.end, entries.size, entries.bytes]).to.deep.equal([4, 6, 2, 3]);
    expect([3, 4, 5, 6].map((slot) => entries.at(slot)?.length)).to.deep.equal([undefined, 1, 2, undefined]);
  });

  it('returns pages of limited size, with at least one entry', () => {
    const entries = entriesOf(4, 'aa', 'bb', 'cccccc', 'd');
    const page = (first: number, limitBytes: number) => entries.page(first, limitBytes).map(textOf);
    expect(page(4, 4)).to.deep.equal(['aa', 'bb']);
    expect(page(4, 3)).to.deep.equal(['aa']);
    expect(page(6, 4)).to.deep.equal(['cccccc']);
    expect(page(7, 4)).to.deep.equal(['d']);
    expect(page(8, 4)).to.deep.equal([]);
    expect(page(4, 100)).to.have.length(4);
    expect(thrown(() => page(3, 4), RangeError).message).to.equal('slot 3 is below the floor 4');
  });

  it('drops entries below a slot, even beyond its end', () => {
    const entries = entriesOf(4, 'a', 'b');
    entries.discardBelow(5);
    expect([entries.floor, textsOf(entries), entries.bytes]).to.deep.equal([5, ['b'], 1]);
    entries.discardBelow(9);
    expect([entries.floor, entries.end, entries.bytes]).to.deep.equal([9, 9, 0]);
    entries.append([valueOf('c')]);
    expect(textOf(entries.at(9)!)).to.equal('c');
  });

  it('matches a plain list under random appends, truncations and drops', async () => {
    const moves = fc.array(
      fc.oneof(
        fc.record({ kind: fc.constant('append' as const), bytes: fc.array(fc.nat(5), { maxLength: 4 }) }),
        fc.record({
          kind: fc.constantFrom('truncate' as const, 'discard' as const),
          at: fc.double({ min: 0, max: 1, maxExcluded: true, noNaN: true }),
        }),
      ),
    );
    await fc.assert(
      fc.property(moves, (sequence) => {
        const entries = entriesOf(0);
        let [all, floor]: [number[], number] = [[], 0];
        for (const move of sequence) {
          if (move.kind === 'append') {
            entries.append(move.bytes.map((bytes) => new Uint8Array(bytes)));
            all = [...all, ...move.bytes];
            continue;
          }
          const slot = floor + Math.floor(move.at * (all.length - floor + 1));
          if (move.kind === 'truncate') {
            entries.truncate(slot);
            all = all.slice(0, slot);
          } else {
            entries.discardBelow(slot);
            floor = slot;
          }
        }
        const held = all.slice(floor);
        expect([entries.floor, entries.end, entries.size]).to.deep.equal([floor, all.length, held.length]);
        expect(entries.bytes).to.equal(held.reduce((sum, bytes) => sum + bytes, 0));
        expect(held.map((_, index) => entries.at(floor + index)?.length)).to.deep.equal(held);
      }),
    );
  });
});
