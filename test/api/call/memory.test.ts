import { expect } from 'chai';
import { RangeRequest_SortOrder, RangeResponse } from '../../../gen/etcdserverpb/rpc.js';
import { internalCall } from '../../../src/api/call/call.js';
import { taskRunner } from '../../../src/api/call/pipeline.js';
import type { Task } from '../../../src/api/call/task.js';
import { KeyValueApi } from '../../../src/api/etcd/kv.js';
import type { EncodedReply } from '../../../src/api/etcd/range-encoding.js';
import { RequestQueue } from '../../../src/replica/queue/request-queue.js';
import { replicaId } from '../../../src/replicated-log/ids.js';
import { Cancellation } from '../../../src/runtime/cancellation.js';
import { seededRandom } from '../../../src/runtime/random.js';
import { ReadExpired } from '../../../src/runtime/table.js';
import { SimulatedDisk } from '../../../src/sim/disk/disk.js';
import { ReadView } from '../../../src/state/reads/read-view.js';
import { MemoryBudget } from '../../../src/state/reads/request-memory.js';
import { instantClock, PairedStates } from '../../replica/state-file/paired-states.js';
import { putting, transaction } from '../../state/driven-state.js';
import { FakeClock, turns } from '../../support/fake-clock.js';
import { puts, range, reads, remove, removes, txn } from '../etcd/etcd-client.js';

const keyCount = 6000;

/** A replica whose requests can hold all keys once, but not twice. */
async function smallReplica() {
  const pair = new PairedStates(new SimulatedDisk(seededRandom(1)), 100_000);
  pair.run(transaction(...Array.from({ length: keyCount }, (_, at) => putting(`key ${at}`, 'value'))));
  await pair.keeper.commit();
  const clock = new FakeClock();
  const budget = new MemoryBudget(200 * keyCount, clock);
  const lag = { isBehind: false };
  const view = () => new ReadView(lag.isBehind ? pair.newState() : pair.state, instantClock, budget);
  const identity = { clusterId: 'test', replica: replicaId(1), round: 1 };
  const proposals: unknown[] = [];
  const frontend = {
    read: () => {
      lag.isBehind = false;
      return Promise.resolve(view());
    },
    propose: (proposal: unknown) => {
      proposals.push(proposal);
      lag.isBehind = false;
      return Promise.resolve({ kind: 'stored', outcome: { revision: 3, changes: 0, succeeded: [true] } });
    },
  };
  const { administration } = pair.state;
  const requestLimits = { bytes: 2 ** 20, operations: 128 };
  const queue = new RequestQueue({ clock });
  const tasks = taskRunner({ frontend, queue, view, administration, requestLimits, group: {} } as never);
  const api = new KeyValueApi({ view, identity }, instantClock);
  async function start(task: Task<unknown>) {
    const signal = new Cancellation();
    const call = { signal, outcome: undefined as unknown };
    void tasks.run(task, { ...internalCall(), signal }).then(
      (response) => (call.outcome = response),
      (error: unknown) => (call.outcome = error),
    );
    await pass(0);
    return call;
  }
  async function pass(ms: number) {
    clock.advance(ms);
    for (let round = 0; round < 5; round += 1) await turns();
  }
  const list = () => start(api.range(range('k', 'l', { sortOrder: RangeRequest_SortOrder.DESCEND })));
  return { api, pair, lag, budget, proposals, start, pass, list };
}

const bytesOf = ({ outcome }: { outcome: unknown }) => Buffer.concat([...(outcome as EncodedReply).parts]);
const keysOf = (call: { outcome: unknown }) => RangeResponse.decode(bytesOf(call)).kvs.length;

describe('the memory of large requests', () => {
  it('lets a sorted list wait until the one before is sent, but no list in key order', async () => {
    const { api, budget, start, list, pass } = await smallReplica();
    const [first, second] = [await list(), await list()];
    expect(keysOf(await start(api.range(range('k', 'l', { limit: 500n }))))).to.equal(500);
    expect(keysOf(await start(api.range(range('k', 'l'))))).to.equal(keyCount);
    await pass(1000);
    expect(second.outcome).to.equal(undefined);
    expect(keysOf(first)).to.equal(keyCount);
    await pass(100);
    expect([keysOf(second), budget.holders.size]).to.deep.equal([keyCount, 0]);
  });

  it('lets a deletion that returns its keys wait for the response of a transaction, before it is proposed', async () => {
    const { api, budget, proposals, start, pass } = await smallReplica();
    const read = await start(api.txn(txn([], [reads('k', 'l')]), 128));
    await start(api.deleteRange({ ...remove('k', 'l'), prevKv: true }));
    await pass(1000);
    expect(proposals).to.have.lengthOf(0);
    bytesOf(read);
    await pass(100);
    expect([proposals.length, budget.holders.size]).to.deep.equal([1, 0]);
  });

  it('counts the tombstones of a deletion that has other changes, also at a replica that is behind', async () => {
    const { api, lag, proposals, start } = await smallReplica();
    lag.isBehind = true;
    const { outcome } = await start(api.txn(txn([], [removes('k', 'l'), puts('marker', '')]), 128));
    expect(String(outcome)).to.include('do not fit into memory');
    expect(proposals).to.have.lengthOf(0);
  });

  it('gives up the response of a write whose ranges have grown far beyond the limit since they were counted', async () => {
    const { api, lag, start } = await smallReplica();
    lag.isBehind = true;
    const lists = [reads('k', 'l'), reads('k', 'l'), reads('k', 'l')];
    const { outcome } = await start(api.txn(txn([], [...lists, puts('marker', '')]), 128));
    expect(outcome).to.include({ reason: 'OUTCOME_UNKNOWN' });
  });

  it('is not needed for the long values of single keys, which a transaction sends in parts', async () => {
    const { api, pair, start } = await smallReplica();
    pair.run(transaction(putting('long', 'v'.repeat(100_000))));
    const { outcome } = await start(api.txn(txn([], [reads('long'), reads('long'), reads('long')]), 128));
    const lengths = [...(outcome as EncodedReply).parts].map(({ length }) => length);
    expect(lengths.filter((length) => length > 100_000)).to.have.lengthOf(3);
  });

  it('is not needed for a deletion that is the only operation', async () => {
    const { api, proposals, start, list } = await smallReplica();
    await list();
    const deletion = removes('k', 'l');
    await start(api.deleteRange(remove('k', 'l')));
    await start(api.txn(txn([], [deletion]), 128));
    expect(proposals).to.have.lengthOf(2);
    await start(api.txn(txn([], [deletion, reads('a')]), 128));
    expect(proposals).to.have.lengthOf(2);
  });

  it('is freed when a client cancels, also while it waits', async () => {
    const { budget, list, pass } = await smallReplica();
    const [first, second, third] = [await list(), await list(), await list()];
    second.signal.abort();
    first.signal.abort();
    await pass(100);
    expect(second.outcome).to.include({ code: 'RESOURCE_EXHAUSTED' });
    expect([keysOf(third), budget.holders.size]).to.deep.equal([keyCount, 0]);
  });

  it('is taken from a client that has not read for 30 s', async () => {
    const { list, pass } = await smallReplica();
    const [first, second] = [await list(), await list()];
    await pass(20_000);
    const parts = (first.outcome as EncodedReply).parts[Symbol.iterator]();
    parts.next();
    await pass(20_000);
    await pass(100);
    expect(second.outcome).to.equal(undefined);
    await pass(20_000);
    await pass(100);
    expect(keysOf(second)).to.equal(keyCount);
    expect(() => parts.next()).to.throw(ReadExpired);
  });
});

describe('long lists', () => {
  async function threeLists() {
    const replica = await smallReplica();
    const list = () => replica.start(replica.api.range(range('k', 'l')));
    return { ...replica, first: await list(), second: await list(), third: await list() };
  }

  it('run two at a time, while pages pass', async () => {
    const { api, start, pass, first, third } = await threeLists();
    expect(keysOf(await start(api.range(range('k', 'l', { limit: 500n }))))).to.equal(500);
    const inTransaction = await start(api.txn(txn([], [reads('k', 'l')]), 128));
    expect([third.outcome, inTransaction.outcome]).to.deep.equal([undefined, undefined]);
    bytesOf(first);
    await pass(0);
    expect(keysOf(third)).to.equal(keyCount);
  });

  it('do not wait for clients that read nothing, whose responses stay valid', async () => {
    const { pass, first, third } = await threeLists();
    await pass(500);
    expect([keysOf(third), keysOf(first)]).to.deep.equal([keyCount, keyCount]);
  });

  it('do not wait for a list that was cancelled', async () => {
    const { pass, second, third } = await threeLists();
    second.signal.abort();
    await pass(0);
    expect(keysOf(third)).to.equal(keyCount);
  });
});
