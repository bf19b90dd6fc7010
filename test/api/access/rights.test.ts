import { expect } from 'chai';
import { KeySet } from '../../../src/state/auth/key-set.js';
import { Rights } from '../../../src/api/access/rights.js';
import { withPrefix } from '../../../src/state/mvcc/key-range.js';

describe('The rights to a transaction', () => {
  const own = new KeySet([withPrefix('own/')]);
  const rights = new Rights(() => ({ name: 'user', read: own, write: own, isAdmin: false, tokenHashes: [] }));
  const success = Array.from(
    { length: 128 },
    (_, index) => ({ kind: 'put', key: `own/${index}`, value: '', lease: '7', keepsLease: false }) as const,
  );
  const operation = { kind: 'transaction', transaction: { compares: [], success, failure: [] } } as const;

  it('cover the keys of a lease, which are listed once however many puts name it', () => {
    let listings = 0;
    const keysOf = (keys: string[]) => () => {
      listings += 1;
      return keys;
    };
    rights.checkOperation(operation, [], keysOf(['own/leased']));
    expect(listings).to.equal(1);
    expect(() => rights.checkOperation(operation, [], keysOf(['own/leased', 'other']))).to.throw('may not');
  });
});
