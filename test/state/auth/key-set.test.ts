import { expect } from 'chai';
import * as fc from 'fast-check';
import { KeySet } from '../../../src/state/auth/key-set.js';
import { endOf, oneKey, unlimited, withPrefix, type KeyRange } from '../../../src/state/mvcc/key-range.js';

/** Few short keys, so that ranges often meet. */
const keys = ['a', 'a\0', 'ab', 'b', 'ba', 'c', 'd'];
const range = fc.oneof(
  fc.constantFrom(...keys).map(oneKey),
  fc.tuple(fc.constantFrom(...keys), fc.constantFrom(...keys, unlimited)).map(([key, end]) => ({ key, end })),
);

const includes = (outer: KeyRange, key: string): boolean => {
  const end = endOf(outer);
  return key >= outer.key && (end === undefined || key < end);
};

describe('a set of keys', () => {
  it('covers a key exactly if one of its ranges contains the key', async () => {
    await fc.assert(
      fc.property(fc.array(range, { maxLength: 4 }), fc.constantFrom(...keys), (ranges, key) => {
        expect(new KeySet(ranges).covers(oneKey(key))).to.equal(ranges.some((one) => includes(one, key)));
      }),
    );
  });

  it('covers a range that needs several of its ranges', () => {
    const set = new KeySet([{ key: 'c', end: 'e' }, withPrefix('b'), { key: 'd', end: 'g' }]);
    expect(set.covers({ key: 'b', end: 'g' })).to.equal(true);
    expect(set.covers({ key: 'b', end: 'h' })).to.equal(false);
    expect(set.covers({ key: 'b', end: unlimited })).to.equal(false);
    expect(set.covers({ key: 'a', end: 'c' })).to.equal(false);
  });

  it('with all keys covers ranges without end', () => {
    const set = new KeySet([withPrefix('')]);
    expect(set.covers({ key: '\0', end: unlimited })).to.equal(true);
  });

  it('that is empty covers nothing, not even an empty range', () => {
    expect(new KeySet([]).covers({ key: 'b', end: 'a' })).to.equal(false);
  });
});
