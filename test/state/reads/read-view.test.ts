import { expect } from 'chai';
import { Cancellation } from '../../../src/runtime/cancellation.js';
import { ReadExpired } from '../../../src/runtime/table.js';
import { withPrefix } from '../../../src/state/mvcc/key-range.js';
import { ReadView, StoreRefused } from '../../../src/state/reads/read-view.js';
import { WatchedStore } from '../../api/etcd/watched-store.js';
import { FakeClock } from '../../support/fake-clock.js';
import { rejection } from '../../support/rejection.js';

describe('a read view', () => {
  let store: WatchedStore;
  beforeEach(() => {
    store = new WatchedStore();
    store.put(['a', 'old']);
  });

  it('has the revision of its first use, which a compaction before that cannot remove', () => {
    const view = store.view();
    const revision = store.put(['a', 'new']);
    store.compact(revision);
    expect([view.get('a')?.value, view.revision]).to.deep.equal(['new', revision]);
  });

  it('keeps its revision while the store changes, until that is compacted', async () => {
    const view = store.view();
    const { revision } = view;
    const later = store.put(['a', 'new'], ['b', 'new']);
    const scanned: string[] = [];
    await view.scan(withPrefix(''), ({ key, value }) => scanned.push(key + value));
    expect([view.get('a')?.value, scanned, view.revision]).to.deep.equal(['old', ['aold'], revision]);
    expect(() => view.get('a', later)).to.throw(StoreRefused, 'revision-in-future');
    expect(() => view.changes(revision)).to.throw('the store has changed');
    store.compact(later);
    expect(() => view.get('a')).to.throw(StoreRefused, 'revision-compacted');
  });

  it('completes a long scan whose keys are deleted and compacted between two slices', async () => {
    store.put(...Array.from({ length: 2000 }, (_, index) => [`k${index}`, 'v'] as const));
    let nowMs = 0;
    let pauses = 0;
    const clock = Object.assign(new FakeClock(), {
      now: () => (nowMs += 10),
      sleep: () => {
        if ((pauses += 1) === 1) store.compact(store.delete('k', 'l'));
        return Promise.resolve();
      },
    });
    let count = 0;
    await new ReadView(store, clock).scan(withPrefix('k'), () => (count += 1));
    expect(pauses).to.be.above(1);
    expect([count, store.versions.keyCount]).to.deep.equal([2000, 1]);
  });

  const range = withPrefix('k');
  const compare = { range, relation: 'greater', target: 'mod', operand: 0 } as const;
  const longReads: Record<string, (view: ReadView) => Promise<unknown>> = {
    scan: (view) => view.scan(range, () => undefined),
    comparison: (view) => view.evaluateInSlices({ compares: [compare], success: [], failure: [] }),
    hash: (view) => view.hash(view.revision - 1),
  };
  for (const [name, read] of Object.entries(longReads)) {
    it(`ends a long ${name} whose call is cancelled`, async () => {
      store.put(...Array.from({ length: 2000 }, (_, index) => [`k${index}`, 'v'] as const));
      const call = new Cancellation();
      let nowMs = 0;
      const clock = Object.assign(new FakeClock(), {
        now: () => (nowMs += 10),
        sleep: () => {
          call.abort();
          return Promise.resolve();
        },
      });
      const view = new ReadView(store, clock);
      view.signal = call;
      await rejection(read(view), ReadExpired);
    });
  }

  it('rejects reads without a versioned store', async () => {
    const view = new ReadView(undefined, store.clock);
    expect(view.isAvailable).to.equal(false);
    expect((await rejection(view.hash(1), StoreRefused)).refusal).to.equal('not-available');
  });
});
