import { expect } from 'chai';
import { emptyStore } from '../../../src/state/mvcc/store.js';
import { hashBytes } from '../../../src/state/mvcc/version.js';

describe('the changes that a state file lacks', () => {
  it('count in full only once for each key', () => {
    const store = emptyStore({ historyBytes: 2 ** 20, chunkBytes: 2 ** 16 });
    const countAfter = (keys: string) => {
      for (const key of keys) {
        store.put(hashBytes(key), hashBytes('value'));
        store.commit();
      }
      return store.backend.unstored?.changeCount;
    };
    countAfter('ab');
    store.backend.trackUnstored(true);
    expect([countAfter('abc'), countAfter('aaaabbcc')]).to.deep.equal([3, 6]);
  });
});
