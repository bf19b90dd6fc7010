import { expect } from 'chai';
import * as fc from 'fast-check';
import { endOf, withPrefix } from '../../../src/state/mvcc/key-range.js';

const bytes = fc.uint8Array({ maxLength: 4 }).map((array) => Buffer.from(array).toString('latin1'));

describe('the range of a prefix', () => {
  it('has the keys that begin with it, and no other', async () => {
    const examples: [string, string][] = [
      ['', ''],
      ['a', 'b'],
      ['a/', 'a0'],
      ['a\xff', 'b'],
      ['\xff\xff', '\xff\xff\xff'],
    ];
    await fc.assert(
      fc.property(bytes, bytes, (prefix, key) => {
        const range = withPrefix(prefix);
        const end = endOf(range);
        const isIn = (one: string) => one >= range.key && (end === undefined || one < end);
        expect(isIn(prefix + key)).to.equal(true);
        expect(isIn(key)).to.equal(key.startsWith(prefix));
      }),
      { examples },
    );
  });
});
