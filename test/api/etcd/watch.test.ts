import { expect } from 'chai';
import { WatchCreateRequest_FilterType as FilterType } from '../../../gen/etcdserverpb/rpc.js';
import { permissionDenied } from '../../../src/api/access/rights.js';
import { transactionOf } from '../../../src/api/etcd/transaction-wire.js';
import { defaultWatchSettings } from '../../../src/api/etcd/watch-settings.js';
import { oneKey, withPrefix } from '../../../src/state/mvcc/key-range.js';
import { puts, removes, txn } from './etcd-client.js';
import { summary, WatchedStore, type WatchingClient } from './watched-store.js';

const everything = { key: '\0', end: '\0' };

describe('a watch', () => {
  let store: WatchedStore;
  let client: WatchingClient;

  const start = (settings = defaultWatchSettings) => {
    store = new WatchedStore(settings);
    client = store.open();
  };
  beforeEach(() => start());

  const received = () => {
    store.settle();
    return client.take().map(summary);
  };

  it('receives each later revision in a response of its own, in the order of the transaction', () => {
    client.create(withPrefix('k'));
    store.put(['k2', 'a'], ['other', ''], ['k1', 'b']);
    store.put(['other', '']);
    store.put(['k1', 'c']);
    store.delete('k', 'l');
    expect(received()).to.deep.equal([
      { revision: 1, created: true },
      { revision: 2, events: ['2 k2=a', '2 k1=b'] },
      { revision: 4, events: ['4 k1=c'] },
      { revision: 5, events: ['5 k1', '5 k2'] },
    ]);
  });

  it('from the past receives the history first, then what follows, without a gap', () => {
    for (const value of ['1', '2', '3']) store.put(['k', value]);
    client.create(oneKey('k'), { startRevision: 3n, prevKv: true });
    store.put(['k', '4']);
    expect(received()).to.deep.equal([
      { revision: 4, created: true },
      { revision: 5, events: ['3 k=2 was 1', '4 k=3 was 2', '5 k=4 was 3'] },
    ]);
    store.delete('k');
    store.put(['k', '5']);
    expect(received()).to.deep.equal([
      { revision: 6, events: ['6 k was 4'] },
      { revision: 7, events: ['7 k=5'] },
    ]);
  });

  it('from the future is silent until then', () => {
    client.create(oneKey('k'), { startRevision: 4n });
    for (const value of ['1', '2', '3', '4']) store.put(['k', value]);
    expect(received()).to.deep.equal([
      { revision: 1, created: true },
      { revision: 4, events: ['4 k=3'] },
      { revision: 5, events: ['5 k=4'] },
    ]);
  });

  it('from before the compaction ends; at the compaction it sees the tombstone', () => {
    store.put(['k', '1']);
    store.delete('k');
    store.put(['k', '2']);
    store.compact(3);
    client.create(oneKey('k'), { startRevision: 2n });
    client.create(oneKey('k'), { startRevision: 3n, prevKv: true });
    expect(received()).to.deep.equal([
      { revision: 4, created: true },
      { revision: 0, canceled: true, compactRevision: 3 },
      { revision: 4, created: true, watchId: 1 },
      { revision: 4, watchId: 1, events: ['3 k', '4 k=2'] },
    ]);
  });

  it('that ended by a compaction keeps its id until the client cancels it', () => {
    store.compact(store.put(['k', '1']));
    client.create(oneKey('k'), { startRevision: 1n, watchId: 1n });
    received();
    for (const watchId of [1n, 0n, 0n]) client.create(oneKey('k'), { watchId });
    client.cancel(1n);
    client.cancel(1n);
    client.create(oneKey('k'), { watchId: 1n });
    const cancelReason = 'mvcc: duplicate watch ID provided on the WatchStream';
    expect(received()).to.deep.equal([
      { revision: 2, created: true, canceled: true, watchId: -1, cancelReason },
      { revision: 2, created: true },
      { revision: 2, created: true, watchId: 2 },
      { revision: 2, canceled: true, watchId: 1 },
      { revision: 2, created: true, watchId: 1 },
    ]);
  });

  it('receives a deletion with the version from before its transaction', () => {
    store.put(['k1', 'old']);
    client.create(withPrefix('k'), { prevKv: true });
    const success = [puts('k1', 'new'), puts('k2', 'new'), removes('k', '\0')];
    store.run({ kind: 'transaction', transaction: transactionOf(txn([], success)) });
    expect(received().slice(1)).to.deep.equal([
      { revision: 3, events: ['3 k1=new was old', '3 k2=new', '3 k1 was old', '3 k2'] },
    ]);
  });

  it('leaves out what it filters', () => {
    client.create(oneKey('k'), { filters: [FilterType.NOPUT] });
    client.create(oneKey('k'), { filters: [FilterType.NODELETE], watchId: 7n });
    store.put(['k', '1']);
    expect(received().slice(2)).to.deep.equal([{ revision: 2, watchId: 7, events: ['2 k=1'] }]);
    store.delete('k');
    expect(received()).to.deep.equal([{ revision: 3, events: ['3 k'] }]);
  });

  it('has its own id or the next free one', () => {
    for (const watchId of [1n, 0n, 0n, 1n]) client.create(oneKey('k'), { watchId });
    const cancelReason = 'mvcc: duplicate watch ID provided on the WatchStream';
    expect(received()).to.deep.equal([
      { revision: 1, created: true, watchId: 1 },
      { revision: 1, created: true },
      { revision: 1, created: true, watchId: 2 },
      { revision: 1, created: true, canceled: true, watchId: -1, cancelReason },
    ]);
  });

  it('is refused without the end of the stream', () => {
    client.create({ key: 'b', end: 'a' });
    client.create(oneKey('k'), { startRevision: -1n });
    client.request(undefined);
    client.create({ key: '', end: '\0' });
    store.put(['k', '']);
    const refused = { revision: 1, created: true, canceled: true, watchId: -1 };
    expect(received()).to.deep.equal([
      { ...refused, cancelReason: 'mvcc: watcher range is empty' },
      { ...refused, cancelReason: 'etcdserver: mvcc: required revision has been compacted' },
      { revision: 1, created: true },
      { revision: 2, events: ['2 k='] },
    ]);
  });

  it('receives nothing after it was cancelled', () => {
    client.create(oneKey('k'));
    store.put(['k', '1']);
    client.cancel(0n);
    client.cancel(5n);
    store.put(['k', '2']);
    expect(received()).to.deep.equal([
      { revision: 1, created: true },
      { revision: 2, canceled: true },
    ]);
  });

  it('needs the right to read its range, also later', () => {
    client.denial = () => permissionDenied({ name: 'u' }, 'read');
    const cancelReason = 'rpc error: code = PermissionDenied desc = etcdserver: permission denied';
    client.create(oneKey('k'));
    client.denial = undefined;
    client.create(oneKey('k'));
    client.create(oneKey('l'));
    store.put(['k', '1']);
    store.settle();
    client.denial = ({ key }) => (key === 'k' ? permissionDenied({ name: 'u' }, 'read') : undefined);
    store.put(['k', '2'], ['l', '2']);
    store.put(['k', '3'], ['l', '3']);
    expect(received()).to.deep.equal([
      { revision: 1, created: true, canceled: true, watchId: -1, cancelReason },
      { revision: 1, created: true },
      { revision: 1, created: true, watchId: 1 },
      { revision: 2, events: ['2 k=1'] },
      { revision: 4, canceled: true, cancelReason },
      { revision: 3, watchId: 1, events: ['3 l=2'] },
      { revision: 4, watchId: 1, events: ['4 l=3'] },
    ]);
  });

  it('receives the history in batches of 1,000 revisions, each of them whole', () => {
    for (let count = 0; count < 2500; count += 1) store.put(['a', ''], ['b', '']);
    client.create(everything, { startRevision: 2n });
    const [, ...batches] = received() as { revision: number; events: string[] }[];
    expect(batches.map(({ events }) => events.length)).to.deep.equal([2000, 2000, 1000]);
    expect(batches.map(({ revision }) => revision)).to.deep.equal([1001, 2001, 2501]);
  });

  it('receives one revision in pieces of 2 MiB if it asked for fragments', async () => {
    client.create(everything, { fragment: true });
    client.create(everything);
    const value = 'x'.repeat(700_000);
    store.put(...['a', 'b', 'c', 'd', 'e'].map((key) => [key, value] as const));
    const pieces = (await store.read(client)).slice(2);
    expect(pieces.map(({ watchId, events }) => [Number(watchId), events.length])).to.deep.equal([
      [0, 2],
      [0, 2],
      [0, 1],
      [1, 5],
    ]);
    expect(pieces.map(({ fragment }) => fragment)).to.deep.equal([true, true, false, false]);
  });

  it('reads on from the history when a slow client has taken what was sent', () => {
    start({ ...defaultWatchSettings, unsentLimitBytes: 2000 });
    client.create(oneKey('k'), { prevKv: true });
    for (let value = 1; value <= 1000; value += 1) {
      store.put(['k', `${value}`]);
      store.settle();
    }
    expect(client.waiting).to.be.below(20);
    const events = client.take().flatMap((response) => summary(response)['events'] ?? []) as string[];
    for (let turn = 0; turn < 3; turn += 1)
      events.push(...received().flatMap(({ events: more = [] }) => more as string[]));
    const expected = Array.from(
      { length: 1000 },
      (_, at) => `${at + 2} k=${at + 1}${at ? ` was ${at}` : ''}`,
    );
    expect(events).to.deep.equal(expected);
  });

  describe('reports progress', () => {
    it('on request, once all watches of the stream have everything', () => {
      client.requestProgress();
      store.put(['k', '1']);
      client.create(oneKey('k'));
      client.requestProgress();
      store.put(['k', '2']);
      client.requestProgress();
      client.create(oneKey('k'), { startRevision: 2n });
      client.requestProgress();
      store.settle();
      client.requestProgress();
      client.create(oneKey('k'), { startRevision: 4n });
      client.requestProgress();
      expect(received()).to.deep.equal([
        { revision: 2, created: true },
        { revision: 2, watchId: -1 },
        { revision: 3, events: ['3 k=2'] },
        { revision: 3, watchId: -1 },
        { revision: 3, created: true, watchId: 1 },
        { revision: 3, watchId: 1, events: ['2 k=1', '3 k=2'] },
        { revision: 3, watchId: -1 },
        { revision: 3, created: true, watchId: 2 },
      ]);
    });

    it('of a watch that asked for it, when it has received nothing for the interval', () => {
      const { progressIntervalMs } = defaultWatchSettings;
      client.create(oneKey('k'), { progressNotify: true });
      client.create(oneKey('l'));
      store.put(['m', '1']);
      store.clock.advance(progressIntervalMs);
      store.put(['k', '1']);
      store.clock.advance(progressIntervalMs);
      store.clock.advance(progressIntervalMs);
      expect(received().slice(2)).to.deep.equal([
        { revision: 2 },
        { revision: 3, events: ['3 k=1'] },
        { revision: 3 },
      ]);
      client.close();
      store.clock.advance(progressIntervalMs);
      expect(store.clock.waiting).to.equal(0);
    });
  });
});

describe('a wait for the next change', () => {
  it('ends with a later change of its keys, with a lost history, or when it is cancelled', async () => {
    const store = new WatchedStore();
    store.put(['a', '1']);
    const cancel = new AbortController();
    const woken: string[] = [];
    const wait = (key: string, signal = new AbortController().signal) =>
      void store.feed
        .nextChange([{ key, end: undefined }], store.versions.revision, signal)
        .then(() => woken.push(key));
    const settled = async () => {
      store.settle();
      await new Promise(setImmediate);
      return woken.splice(0);
    };
    wait('a');
    wait('b');
    wait('c', cancel.signal);
    store.put(['other', '1']);
    expect(await settled()).to.deep.equal([]);
    store.delete('a');
    expect(await settled()).to.deep.equal(['a']);
    cancel.abort();
    expect(await settled()).to.deep.equal(['c']);
    for (let count = 0; count < 50; count += 1) store.put(['other', 'x'.repeat(1000)]);
    store.compact(store.versions.revision);
    expect(await settled()).to.deep.equal([]);
    store.install(() => {
      for (let count = 0; count < 50; count += 1) store.put(['other', 'x'.repeat(1000)]);
      store.compact(store.versions.revision);
    });
    expect(await settled()).to.deep.equal(['b']);
  });
});
