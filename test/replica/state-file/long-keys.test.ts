import { expect } from 'chai';
import { RangeResponse } from '../../../gen/etcdserverpb/rpc.js';
import { Phase } from '../../../gen/synod/shard/v1/state.js';
import { KeyValueApi } from '../../../src/api/etcd/kv.js';
import { replicaId } from '../../../src/replicated-log/ids.js';
import { seededRandom } from '../../../src/runtime/random.js';
import { SimulatedDisk } from '../../../src/sim/disk/disk.js';
import { ReadAhead } from '../../../src/state/mvcc/disk/read-ahead.js';
import { oneKey } from '../../../src/state/mvcc/key-range.js';
import { ReadView } from '../../../src/state/reads/read-view.js';
import { MemoryBudget } from '../../../src/state/reads/request-memory.js';
import { cursorAt } from '../../../src/state/shards/move-steps.js';
import { PieceReader, type NextPiece } from '../../../src/state/shards/pieces.js';
import { range } from '../../api/etcd/etcd-client.js';
import { putting, transaction } from '../../state/driven-state.js';
import { seed } from '../../support/run-settings.js';
import { countRows, everything, instantClock, PairedStates } from './paired-states.js';

const keys = Array.from({ length: 300 }, (_, at) => `${'k'.repeat(20_000)}${1000 + at}`);

async function storing(stored: readonly string[]) {
  const pair = new PairedStates(new SimulatedDisk(seededRandom(1)), 100_000);
  pair.run({ kind: 'compact', revision: 1 });
  for (const key of stored) pair.run(transaction(putting(key, 'value')));
  await pair.keeper.commit();
  return pair;
}

describe('long keys with a common start', () => {
  let pair: PairedStates;
  let rows: ReturnType<typeof countRows>;
  before(async () => (pair = await storing(keys)));
  beforeEach(async () => {
    await pair.restart();
    rows = countRows(pair, 'k');
  });

  it('are not read for the range of one of them', () => {
    expect([...pair.store.range(oneKey(keys[7]!))].length).to.equal(1);
    expect(rows.take()).to.equal(1);
  });

  it('are not read for the range of their start, whose scan would continue at another key after a pause', () => {
    expect([...pair.store.backend.reader.newest(oneKey('k'.repeat(1900)))].length).to.equal(0);
  });

  it('are moved once each if a piece begins at one of them', () => {
    const move = { number: 1, start: 'a', end: 'l', source: 1, target: 2 };
    const holding = { ...move, move: 1, base: pair.store.revision, phase: Phase.FROZEN, expectedAt: 0 };
    const source = { store: pair.store, requests: pair.state.requests, sharding: { holdings: [holding] } };
    const finish = new PieceReader(move, cursorAt(keys[7]!), () => false).readSlice(source as never);
    const { piece } = (finish as () => NextPiece)();
    expect(piece.versions.slice(0, 2).map(({ key }) => String(key).slice(-4))).to.deep.equal([
      '1007',
      '1008',
    ]);
  });

  it('are sorted in short steps, and not again after a commit', async () => {
    expect(rows.mostPerStep(pair.store.backend.reader.newest(everything))).to.be.below(60);
    pair.run(transaction(putting(keys[8]!, 'new')));
    await pair.keeper.commit();
    rows.take();
    expect([...pair.store.range({ key: keys[7]!, end: keys[10] })].length).to.equal(3);
    expect(rows.take()).to.be.below(10);
  });

  it('are not read ahead', () => {
    Object.defineProperty(pair.store.backend.table, 'isCold', { value: true });
    const steps = pair.store.backend.reader.steps(everything, undefined, new ReadAhead(true));
    expect(rows.mostPerStep(steps)).to.be.below(60);
  });

  it('are not kept as the starts of spans, or as marks', async () => {
    const { marks } = await new ReadView(pair.state, instantClock).sizeOf(everything);
    expect(marks.map(({ key }) => key).join('').length).to.be.below(40_000);
    expect(
      pair.store.backend.reader.stored!.counts!.spans.map(({ start }) => start).join('').length,
    ).to.be.below(40_000);
  });

  it('are listed in less memory than they take', async () => {
    const view = () => new ReadView(pair.state, instantClock, new MemoryBudget(2 ** 20, instantClock));
    const identity = { clusterId: 'test', replica: replicaId(1), round: 1 };
    const task = new KeyValueApi({ view, identity }, instantClock).range(range('k', 'l'));
    const { parts } = await task.respond(view(), 0);
    const { kvs } = RangeResponse.decode(Buffer.concat([...parts]));
    expect(kvs.map(({ key }) => String(key).slice(-4))).to.deep.equal(keys.map((key) => key.slice(-4)));
  });

  it('are read a few at a time after a deferred deletion', async () => {
    const own = await storing(keys);
    own.run(transaction({ kind: 'delete', range: { key: 'k', end: 'm' } }));
    const deletion = own.store.backend.deletions[0]!;
    expect([200, 30, 31, 299].map((at) => deletion.indexOf(keys[at]!))).to.deep.equal([200, 30, 31, 299]);
    expect(countRows(own, 'kk').mostPerStep(deletion.tombstones(0))).to.be.below(20);
    expect(Array.from(deletion.tombstones(150), ({ key }) => key.slice(-4))).to.deep.equal(
      keys.slice(150).map((key) => key.slice(-4)),
    );
  });

  it('are not read from the start of their page again when readers of a deferred deletion take turns', async () => {
    const own = await storing(keys);
    own.run(transaction({ kind: 'delete', range: { key: 'k', end: 'm' } }));
    const deletion = own.store.backend.deletions[0]!;
    expect([...deletion.tombstones(0)]).to.have.length(keys.length);
    const counted = countRows(own, 'kk');
    for (const at of [250, 13, 14, 249, 120, 126, 125]) {
      const [tombstone] = deletion.tombstones(at);
      expect([tombstone!.key === keys[at], deletion.indexOf(keys[at - 13]!)]).to.deep.equal([true, at - 13]);
      expect(counted.take()).to.be.below(50);
    }
  });

  it('keep their order for readers that continue across commits, also failed ones', async () => {
    const random = seededRandom(seed);
    // Keys that differ only in their last zeros can have the same hash.
    const ends = ['', '\0', '\0\0', 'a', '\x7f', '\x80', '\xff'];
    const anyKey = () => 'k'.repeat(1899 + random.below(3) + 9000 * random.below(4)) + ends[random.below(7)]!;
    const own = await storing(Array.from({ length: 80 }, anyKey));
    const readers: (() => boolean)[] = [];
    const addReader = () => {
      const keyRange = random.below(2) === 0 ? everything : { key: anyKey(), end: anyKey() };
      const expected = Array.from(own.memory.versions.range(keyRange), ({ first }) => first);
      const steps = own.store.backend.frozen().liveSteps(keyRange, { revision: own.store.revision });
      readers.push(() => {
        const step = steps.next();
        if (step.done === true) expect(expected).to.deep.equal([]);
        else if (step.value !== undefined) expect(step.value.first).to.equal(expected.shift());
        return step.done !== true;
      });
    };
    const readSome = () => {
      addReader();
      for (const step of readers) for (let count = random.below(9); count > 0; count -= 1) step();
    };
    const { table } = own.store.backend.reader.stored!;
    const commit = table.commit.bind(table);
    const failure = new Error('the disk is full');
    table.commit = async (batch) => {
      readSome();
      if (random.below(4) === 0) throw failure;
      await commit(batch);
      readSome();
    };
    for (let round = 1; round <= 24; round += 1) {
      for (let count = random.below(8); count > 0; count -= 1) own.run(transaction(putting(anyKey(), 'new')));
      const end = random.below(8) === 0 ? anyKey() : undefined;
      own.run(transaction({ kind: 'delete', range: { key: anyKey(), end } }));
      own.run({ kind: 'compact', revision: own.store.revision });
      await own.keeper.commit().catch((error: unknown) => expect(error).to.equal(failure));
      if (round % 6 > 0) continue;
      for (const step of readers.splice(0)) while (step());
      for (let period = 0; period < 2; period += 1) own.store.backend.expireHolds();
    }
    table.commit = commit;
    await own.expectNoLeak();
    own.expectSame();
  });
});
