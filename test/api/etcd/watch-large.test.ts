import { expect } from 'chai';
import {
  WatchCreateRequest_FilterType as FilterType,
  type WatchResponse,
} from '../../../gen/etcdserverpb/rpc.js';
import type { WatchSettings } from '../../../src/api/etcd/watch-settings.js';
import { seededRandom } from '../../../src/runtime/random.js';
import { SimulatedDisk } from '../../../src/sim/disk/disk.js';
import { oneKey, withPrefix } from '../../../src/state/mvcc/key-range.js';
import { ReadView } from '../../../src/state/reads/read-view.js';
import { PairedStates } from '../../replica/state-file/paired-states.js';
import { putting, transaction } from '../../state/driven-state.js';
import { describeEvent, WatchedStore, type WatchingClient } from './watched-store.js';

const keys = Array.from({ length: 100 }, (_, at) => `k${100 + at}`);
const range = withPrefix('k');
const value = 'v'.repeat(100);
const small = { largeRevisionBytes: 2000, pageBytes: 1000 };
const eventsIn = (responses: WatchResponse[]) => responses.flatMap(({ events }) => events.map(describeEvent));
const deletions = (revision: number) => keys.map((key) => `${revision} ${key} was ${value}`);

describe('a watch of a store with a state file', () => {
  let pair: PairedStates;
  let store: WatchedStore;
  let client: WatchingClient;

  function run(operation: Parameters<PairedStates['run']>[0]): number {
    pair.run(operation);
    store.stateChanged.emit();
    store.settle();
    return pair.store.revision;
  }

  async function start(settings: Partial<WatchSettings>) {
    pair = new PairedStates(new SimulatedDisk(seededRandom(1)));
    store = new WatchedStore(settings);
    store.view = () => new ReadView(pair.state, store.clock);
    run({ kind: 'compact', revision: 1 });
    run(transaction(...keys.map((key) => putting(key, value))));
    await pair.keeper.commit();
    client = store.open();
  }

  const deleteAll = () => run(transaction({ kind: 'delete', range }));
  const compact = () => run({ kind: 'compact', revision: run(transaction(putting('k', 'later'))) });

  async function defragmentAfter(pauseMs: number) {
    store.clock.advance(pauseMs);
    await pair.keeper.defragment();
  }

  /** Clients that never read. */
  function addCrowd() {
    for (let count = 0; count < 5; count += 1) store.open().create(range);
  }

  it('is cancelled as compacted if a queued response has lost its values, and its stream continues', async () => {
    await start({});
    client.create(range, { prevKv: true });
    client.create(oneKey('k'));
    client.take();
    deleteAll();
    const revision = compact();
    await defragmentAfter(0);
    const responses = await store.read(client);
    const [own, other] = [0n, 1n].map((id) => responses.filter(({ watchId }) => watchId === id));
    expect(own).to.have.lengthOf(1);
    expect(own![0]).to.include({ canceled: true, compactRevision: BigInt(revision) });
    expect(eventsIn(other!)).to.deep.equal([`${revision} k=later`]);
  });

  it('ends its stream if a snapshot has replaced the file of a queued response', async () => {
    await start({});
    client.create(range, { prevKv: true });
    client.take();
    deleteAll();
    run(transaction(putting('k', 'later')));
    await pair.restart();
    expect(await store.read(client)).to.deep.equal([]);
    expect(client.failure).to.include({ code: 'UNAVAILABLE' });
  });

  describe('with a large revision', () => {
    beforeEach(() => start(small));

    it('gets it in one response that is encoded in parts, live and from the past', async () => {
      const startRevision = BigInt(pair.store.revision + 1);
      client.create(range, { prevKv: true });
      const first = run(transaction(putting('k100', value)));
      const revision = deleteAll();
      const last = run(transaction(putting('k', 'later')));
      client.create(range, { prevKv: true, startRevision });
      client.create({ key: 'k120', end: 'k180' }, { startRevision: 1n, filters: [FilterType.NOPUT] });
      const responses = (await store.read(client)).filter(({ created }) => !created);
      const of = (id: bigint) =>
        responses.filter(({ watchId }) => watchId === id).map((one) => eventsIn([one]));
      const expected = [[`${first} k100=${value} was ${value}`], deletions(revision), [`${last} k=later`]];
      expect([of(0n), of(1n)]).to.deep.equal([expected, expected]);
      expect(of(2n)).to.deep.equal([keys.slice(20, 80).map((key) => `${revision} ${key}`)]);
      expect(client.largestBytes).to.be.below(small.pageBytes);
    });

    it('gets small fragments beside many other streams', async () => {
      addCrowd();
      client.create(range, { prevKv: true, fragment: true });
      client.take();
      const revision = deleteAll();
      const responses = await store.read(client);
      expect(eventsIn(responses)).to.deep.equal(deletions(revision));
      expect(responses.findIndex(({ fragment }) => !fragment)).to.equal(responses.length - 1);
      expect(client.largestBytes).to.be.below(small.pageBytes);
    });

    it('gets all of it after a compaction as long as it reads, and only then its cancellation', async () => {
      client.create(range, { prevKv: true });
      client.take();
      const revision = deleteAll();
      compact();
      expect(await store.read(client, 3)).to.deep.equal([]);
      client.requestProgress();
      client.cancel(0n);
      for (let count = 0; count < 3; count += 1) {
        await defragmentAfter(20_000);
        expect(await store.read(client, 2)).to.deep.equal([]);
      }
      const responses = await store.read(client);
      expect(eventsIn(responses)).to.deep.equal(deletions(revision));
      expect(responses.map(({ canceled }) => canceled)).to.deep.equal([false, true]);
      expect(store.feed.retainedBytes).to.equal(0);
    });

    async function pauseTooLong(fragment: boolean, turns: number) {
      addCrowd();
      client.create(range, { prevKv: true, fragment });
      client.take();
      deleteAll();
      await store.read(client, turns);
      await new Promise(setImmediate);
      compact();
      await defragmentAfter(30_000);
      return (await store.read(client)).map(({ compactRevision }) => Number(compactRevision));
    }

    it('is cancelled as compacted if it pauses too long before the response', async () => {
      expect(await pauseTooLong(false, 0)).to.deep.equal([pair.store.revision]);
    });

    it('is cancelled as compacted if it pauses too long between fragments', async () => {
      expect(await pauseTooLong(true, 4)).to.deep.equal([pair.store.revision]);
    });

    it('loses its stream if it pauses too long within the message', async () => {
      expect(await pauseTooLong(false, 4)).to.deep.equal([]);
      expect(client.failure).to.include({ code: 'UNAVAILABLE' });
    });
  });
});
