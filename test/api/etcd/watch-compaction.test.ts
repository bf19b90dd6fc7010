import { expect } from 'chai';
import { transactionOf } from '../../../src/api/etcd/transaction-wire.js';
import type { WatchSettings } from '../../../src/api/etcd/watch-settings.js';
import { oneKey, withPrefix } from '../../../src/state/mvcc/key-range.js';
import { emptyStore } from '../../../src/state/mvcc/store.js';
import { puts, removes, txn } from './etcd-client.js';
import { summary, WatchedStore, type WatchingClient } from './watched-store.js';

describe('a watch whose changes leave the history', () => {
  let store: WatchedStore;
  let client: WatchingClient;

  const start = (settings: Partial<WatchSettings> = {}, historyBytes = 1e9) => {
    store = new WatchedStore(settings);
    store.versions = emptyStore({ historyBytes, chunkBytes: 1000 });
    client = store.open();
  };

  /** Reads like a fast client. Returns the events, and `compacted at N` for a cancellation. */
  const received = (): string[] => {
    const all: string[] = [];
    for (;;) {
      store.settle();
      const responses = client.take();
      if (responses.length === 0) return all;
      for (const response of responses) {
        all.push(...((summary(response)['events'] ?? []) as string[]));
        if (response.canceled) all.push(`compacted at ${response.compactRevision}`);
      }
    }
  };

  /** Puts the values from 1 to `count` without a turn for the watches. Returns the events. */
  const overwrite = (key: string, count: number): string[] =>
    Array.from({ length: count }, (_, at) => `${store.put([key, `${at + 1}`])} ${key}=${at + 1}`);
  const compactAll = () => store.compact(store.versions.revision);

  it('continues on a quiet key after many writes and a compaction in one turn', () => {
    start({ retainedLimitBytes: 0 });
    client.create(oneKey('quiet'));
    received();
    for (let key = 0; key < 1280; key += 1) store.put([`other${key}`, '']);
    compactAll();
    const revision = store.put(['quiet', '1']);
    expect(received()).to.deep.equal([`${revision} quiet=1`]);
  });

  it('receives the compacted changes with their previous versions', () => {
    start();
    store.put(['k1', 'old']);
    client.create(withPrefix('k'), { prevKv: true });
    const success = [puts('k1', 'new'), removes('k', '\0')];
    store.run({ kind: 'transaction', transaction: transactionOf(txn([], success)) });
    overwrite('a', 100);
    compactAll();
    expect(received()).to.deep.equal(['3 k1=new was old', '3 k1 was old']);
  });

  it('receives a burst that is larger than the buffer of its stream', () => {
    start({ unsentLimitBytes: 2000 });
    client.create(oneKey('k'));
    const events = overwrite('k', 3000);
    compactAll();
    expect(received()).to.deep.equal(events);
  });

  it('receives a deletion that is larger than the history, also if its stream is full', () => {
    for (const unsentLimitBytes of [1, 1e9]) {
      start({ unsentLimitBytes, retainedLimitBytes: 20_000 }, 10_000);
      const value = 'x'.repeat(1000);
      const keys = Array.from({ length: 500 }, (_, at) => `k${1000 + at}`);
      for (const key of keys) store.put([key, value]);
      overwrite('other', 100);
      client.create(withPrefix('k'), { prevKv: true });
      const revision = store.delete('k', 'l');
      store.put(['k', 'next']);
      expect(store.versions.historyRevision).to.be.above(revision);
      const deletions = keys.map((key) => `${revision} ${key} was ${value}`);
      expect(received()).to.deep.equal([...deletions, `${revision + 1} k=next`]);
    }
  });

  it('finishes a replay that began before the compaction, which a new watch cannot begin', () => {
    start();
    const events = overwrite('k', 100);
    client.create(oneKey('k'), { startRevision: 2n });
    compactAll();
    client.create(oneKey('k'), { startRevision: 2n });
    expect(received()).to.deep.equal(['compacted at 101', ...events]);
  });

  it('receives what the replica applied before it installed a snapshot without these changes', () => {
    start();
    client.create(oneKey('k'));
    const events = overwrite('k', 100);
    store.install(() => {
      compactAll();
      events.push(...overwrite('k', 20));
    });
    expect(received()).to.deep.equal(events);
  });

  it('ends if only a snapshot had the changes', () => {
    start();
    client.create(oneKey('k'));
    store.install(() => {
      overwrite('k', 100);
      compactAll();
    });
    expect(received()).to.deep.equal(['compacted at 101']);
  });

  it('does not change what the store drops', () => {
    const [watched, unwatched] = [true, false].map((isWatched) => {
      start({ unsentLimitBytes: 1 }, 10_000);
      if (isWatched) client.create(oneKey('k'));
      overwrite('k', 1000);
      store.settle();
      store.compact(990);
      const { historyRevision, compactRevision, historyBytes, versionCount, sum } = store.versions;
      return { historyRevision, compactRevision, historyBytes, versionCount, sum };
    });
    expect(watched).to.deep.equal(unwatched);
  });

  it('ends if its client is slow and too much was written', () => {
    start({ unsentLimitBytes: 1, retainedLimitBytes: 20_000 });
    client.create(oneKey('k'));
    overwrite('k', 1000);
    store.settle();
    store.compact(900);
    expect(store.feed.retainedBytes).to.be.within(1, 20_000);
    expect(received()).to.deep.equal(['compacted at 900']);
    expect(store.feed.retainedBytes).to.equal(0);
  });

  it('ends if its client reads nothing for too long, also in an idle store', () => {
    start({ unsentLimitBytes: 1, retainedMs: 5000 });
    client.create(oneKey('k'));
    overwrite('k', 1000);
    store.settle();
    store.compact(900);
    store.clock.advance(4999);
    expect(store.feed.retainedBytes).to.be.above(0);
    store.clock.advance(1);
    expect(store.feed.retainedBytes).to.equal(0);
    expect(received()).to.deep.equal(['compacted at 900']);
  });

  it('holds nothing after it has read the changes, or after its stream has closed', () => {
    for (const finish of [received, () => client.close()]) {
      start({ unsentLimitBytes: 1 });
      client.create(oneKey('k'));
      overwrite('k', 100);
      store.settle();
      compactAll();
      expect(store.feed.retainedBytes).to.be.above(0);
      finish();
      store.settle();
      expect(store.feed.retainedBytes).to.equal(0);
    }
  });
});
