import { expect } from 'chai';
import * as fc from 'fast-check';
import { RangeIndex } from '../../../src/api/etcd/range-index.js';
import { contains, type KeyRange } from '../../../src/state/mvcc/key-range.js';

const keys = fc.string({ unit: fc.constantFrom('a', 'b', '\0', '\xff'), maxLength: 4 });
const ranges: fc.Arbitrary<KeyRange> = fc.record({ key: keys, end: fc.option(keys, { nil: undefined }) });

describe('RangeIndex', () => {
  it('finds the ranges that contain a key', async () => {
    await fc.assert(
      fc.property(fc.array(ranges), fc.array(ranges), fc.array(keys), (kept, removed, wanted) => {
        const index = new RangeIndex<{ readonly range: KeyRange; readonly id: number }>();
        const items = kept.map((range, id) => ({ range, id }));
        const others = removed.map((range) => ({ range, id: -1 }));
        for (const item of [...others, ...items]) index.add(item);
        for (const item of others) index.delete(item);
        for (const key of wanted) {
          const found: number[] = [];
          index.forEach(key, ({ id }) => found.push(id));
          const expected = items.filter(({ range }) => contains(range, key)).map(({ id }) => id);
          expect(found.sort((one, other) => one - other)).to.deep.equal(expected);
        }
      }),
      { numRuns: 1000 },
    );
  });
});
