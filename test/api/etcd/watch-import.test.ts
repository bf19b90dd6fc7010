import { expect } from 'chai';
import { withPrefix } from '../../../src/state/mvcc/key-range.js';
import { WatchedStore } from './watched-store.js';

describe('a watcher during an import, such as the archive', () => {
  it('is cancelled instead of receiving a part of a revision', () => {
    const store = new WatchedStore();
    const calls: string[] = [];
    store.feed.add({
      range: withPrefix(''),
      next: 2,
      accepts: () => true,
      receive: () => calls.push('received') > 0,
      onCompacted: (revision) => calls.push(`compacted ${revision}`),
    });
    store.administration = { ...store.administration, importedPart: { changeCount: 1, isCompacted: false } };
    store.put(['key', 'value']);
    store.settle();
    expect(calls).to.deep.equal(['compacted 3']);
  });
});
