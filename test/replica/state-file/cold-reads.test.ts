import { expect } from 'chai';
import { KeyValueApi } from '../../../src/api/etcd/kv.js';
import { encodeRange } from '../../../src/api/etcd/range-encoding.js';
import { snapshotChunks } from '../../../src/replica/snapshots/provider.js';
import { replicaId } from '../../../src/replicated-log/ids.js';
import { seededRandom } from '../../../src/runtime/random.js';
import { defaultSliceLimits, SliceBudget, TimeSlices } from '../../../src/runtime/time-slices.js';
import { SimulatedDisk } from '../../../src/sim/disk/disk.js';
import { encodeCommand } from '../../../src/state/parts/command.js';
import { oneKey } from '../../../src/state/mvcc/key-range.js';
import { clientId, type SessionOperation } from '../../../src/state/operation.js';
import { ReadView } from '../../../src/state/reads/read-view.js';
import { storeChunks } from '../../../src/state/chunks/store-chunks.js';
import { range } from '../../api/etcd/etcd-client.js';
import { putting, transaction } from '../../state/driven-state.js';
import { bytesOf, everything, instantClock, PairedStates } from './paired-states.js';

const keyCount = 1500;
const faultMs = 0.1;

/** A state file in which each row causes a page fault, unless it was read or prefetched before. */
async function coldState() {
  const pair = new PairedStates(new SimulatedDisk(seededRandom(1)), 100_000);
  pair.run({ kind: 'grant-lease', id: '1', ttlSeconds: 5 });
  const puts = Array.from({ length: keyCount }, (_, number) => putting(`key ${number}`, 'short', '1'));
  pair.run(transaction(...puts, putting('long', 'x'.repeat(5000))));
  await pair.keeper.commit();
  await pair.restart();
  const { table } = pair.store.backend.reader.stored!;
  const get = table.get.bind(table);
  const cached = new Set<string>();
  const cold = { pair, cached, faults: 0, sectionsRead: '', hasColdIndex: false };
  Object.defineProperty(table, 'isCold', { value: true });
  table.prefetch = (key) => Promise.resolve(void cached.add(key));
  const scan = table.scan.bind(table);
  table.scan = (from, to, limit, visit) =>
    scan(from, to, limit, (key, row) => {
      if (key.startsWith('k') && cold.hasColdIndex) cold.faults += 0.25;
      visit(key, row);
    });
  table.get = (key) => {
    cold.sectionsRead += key.charAt(0);
    if (!cached.has(key)) cold.faults += 1;
    cached.add(key);
    return get(key);
  };
  return cold;
}

/** The longest wait for the disk between two pauses. */
function longestStepMs(cold: { faults: number }, work: Iterable<unknown>, budget?: SliceBudget) {
  let faults = 0;
  const steps = work[Symbol.iterator]();
  for (let isDone = false; !isDone; budget?.renew()) {
    cold.faults = 0;
    isDone = steps.next().done === true;
    faults = Math.max(faults, cold.faults);
  }
  return faults * faultMs;
}

describe('a state file outside the page cache', () => {
  it('causes no page fault when a prefetched slot is applied', async () => {
    const cold = await coldState();
    const { state, store } = cold.pair;
    const nested = {
      compares: [{ range: oneKey('long'), relation: 'equal', target: 'value', operand: 'other' }],
      success: [],
      failure: [{ kind: 'delete', range: oneKey('key 2') }, putting('new')],
    } as const;
    const writes = (['put', 'append'] as const).map((kind, at) =>
      encodeCommand({
        kind: 'write',
        session: { clientId: clientId(1), sequence: 10 + at, acknowledgedThrough: 0 },
        operation: { kind, key: `key 1${at}`, value: 'é' },
      }),
    );
    const commands = [
      cold.pair.issue(transaction(putting('key 1', 'new'), { kind: 'transaction', transaction: nested })),
      encodeCommand({ kind: 'get', key: 'key 3' }),
      ...writes,
    ];
    await state.prefetch(commands);
    const { revision } = store;
    cold.faults = 0;
    state.apply(state.applied! + 1, commands);
    expect([store.revision - revision, cold.faults]).to.deep.equal([3, 0]);
  });

  it('loads only the index for a put', async () => {
    const { pair, cached } = await coldState();
    await pair.state.prefetch([pair.issue(transaction(putting('long')))]);
    expect([...cached].map((key) => key[0])).to.deep.equal(['k']);
  });

  it('loads a long value that a slot needs just after it has named the key', async () => {
    const { pair, cached } = await coldState();
    const range = oneKey('long');
    const compares = [
      { range, relation: 'equal', target: 'version', operand: 1 },
      { range, relation: 'equal', target: 'value', operand: 'other' },
    ] as const;
    await pair.state.prefetch([
      pair.issue({ kind: 'transaction', transaction: { compares, success: [putting('long')], failure: [] } }),
    ]);
    expect([...cached].map((key) => key[0])).to.deep.equal(['k', 'r', 'v']);
  });

  it('reads a key once, and not its record, for a put that compares its revision', async () => {
    const cold = await coldState();
    const { pair } = cold;
    const { revision } = pair.store;
    const compares = [
      { range: oneKey('long'), relation: 'equal', target: 'mod', operand: revision },
    ] as const;
    const update = pair.issue({
      kind: 'transaction',
      transaction: { compares, success: [putting('long')], failure: [] },
    });
    await pair.state.prefetch([update]);
    cold.sectionsRead = '';
    pair.apply(update);
    expect([cold.sectionsRead, cold.cached.size, pair.store.revision]).to.deep.equal(['k', 1, revision + 1]);
  });

  it('reads each long value of a list once', async () => {
    const cold = await coldState();
    const versions = [...cold.pair.store.range(oneKey('long'))];
    cold.sectionsRead = '';
    const reply = { versions, header: Buffer.alloc(0), more: false, count: 1, keysOnly: false };
    const { length, parts } = await encodeRange(reply, new TimeSlices(instantClock));
    expect(Buffer.concat([...parts]).toString('latin1'))
      .to.have.lengthOf(length)
      .and.include('x'.repeat(5000));
    expect(cold.sectionsRead).to.equal('rv');
  });

  const deletions: Record<string, SessionOperation> = {
    'a range': transaction({ kind: 'delete', range: { key: 'a', end: 'z' } }),
    'the keys of a lease': { kind: 'revoke-lease', id: '1' },
  };
  for (const [name, operation] of Object.entries(deletions)) {
    it(`deletes ${name} in short slices`, async () => {
      const cold = await coldState();
      const { state, store } = cold.pair;
      const budget = new SliceBudget(defaultSliceLimits);
      cold.hasColdIndex = true;
      const work = (function* () {
        yield* state.applyInSlices(state.applied! + 1, [cold.pair.issue(operation)], budget);
      })();
      expect(longestStepMs(cold, work, budget)).to.be.below(20);
      expect(store.keyCount).to.be.below(2);
    });
  }

  it('writes a snapshot in short steps', async () => {
    const cold = await coldState();
    expect(longestStepMs(cold, storeChunks(cold.pair.store.view(), 1024))).to.be.within(1, 10);
  });

  /** Every key has two long versions, and a load takes one turn. */
  async function coldHistory() {
    const cold = await coldState();
    const { pair, cached } = cold;
    pair.run({ kind: 'compact', revision: pair.store.revision });
    for (const letter of 'ab')
      for (let number = 0; number < keyCount; number += 1)
        pair.run(transaction(putting(`key ${number}`, letter.repeat(2000))));
    await pair.keeper.commit();
    pair.store.backend.table!.readAhead = async (keys) => {
      await new Promise(setImmediate);
      for (const key of keys) cached.add(key);
    };
    cached.clear();
    cold.faults = 0;
    return cold;
  }

  it('loads the versions and the history of a transfer on another thread', async () => {
    const cold = await coldHistory();
    expect([cold.pair.state, cold.pair.memory].map((state) => state.snapshot().isOnDisk)).to.deep.equal([
      true,
      false,
    ]);
    const chunks: Uint8Array[] = [];
    for await (const { chunk } of snapshotChunks(cold.pair.state, instantClock)) chunks.push(chunk.content);
    expect(bytesOf({ chunks: () => chunks }) === bytesOf(cold.pair.memory.snapshot())).to.equal(true);
    expect(cold.faults).to.be.below(cold.cached.size / 10);
  });

  for (const needsValues of [true, false]) {
    it(`loads the versions of a list on another thread, ${needsValues ? 'with' : 'without'} their values`, async () => {
      const cold = await coldHistory();
      const keys: string[] = [];
      await new ReadView(cold.pair.state, instantClock).scan(
        everything,
        ({ key }) => keys.push(key),
        undefined,
        undefined,
        () => needsValues,
      );
      expect(keys).to.deep.equal(Array.from(cold.pair.memory.versions.range(everything), ({ key }) => key));
      expect(cold.faults).to.be.below(keyCount / 10);
      expect([...cold.cached].filter((key) => key.startsWith('v')).length).to.be.closeTo(
        needsValues ? keyCount : 0,
        keyCount / 10,
      );
    });
  }

  it('loads the values at the end of a long list only when they are sent, on another thread', async () => {
    const cold = await coldHistory();
    const view = () => new ReadView(cold.pair.state, instantClock);
    const identity = { clusterId: 'test', replica: replicaId(1), round: 1 };
    const { parts } = await new KeyValueApi({ view, identity }, instantClock)
      .range(range('k', 'l'))
      .respond(view(), 0);
    expect([...cold.cached].filter((key) => key.startsWith('v')).length).to.be.within(900, 1300);
    for (const part of parts) if (part.length === 0) for (const _ of 'abc') await new Promise(setImmediate);
    expect(cold.faults).to.be.below(keyCount / 10);
  });

  it('lists keys in short slices', async () => {
    const cold = await coldState();
    const pausesMs = [0];
    const now = () => cold.faults * faultMs;
    const sleep = () => Promise.resolve(void pausesMs.push(now()));
    const clock = { now, sleep, timer: () => ({ cancel: () => undefined }) };
    await new ReadView(cold.pair.state, clock).scan(everything, ({ value }) => value);
    expect(Math.max(...pausesMs.map((ms, at) => (pausesMs[at + 1] ?? now()) - ms))).to.be.within(5, 10);
  });
});
