import { expect } from 'chai';
import { LeaseLeasesResponse, LeaseTimeToLiveResponse } from '../../../gen/etcdserverpb/rpc.js';
import { Step } from '../../../gen/synod/shard/v1/state.js';
import { Rights } from '../../../src/api/access/rights.js';
import { internalCall, type Call } from '../../../src/api/call/call.js';
import { taskRunner } from '../../../src/api/call/pipeline.js';
import { LeaseApi } from '../../../src/api/etcd/lease.js';
import { replicaId } from '../../../src/replicated-log/ids.js';
import { seededRandom } from '../../../src/runtime/random.js';
import { SimulatedDisk } from '../../../src/sim/disk/disk.js';
import { KeySet } from '../../../src/state/auth/key-set.js';
import { encodeCommand } from '../../../src/state/parts/command.js';
import { withPrefix } from '../../../src/state/mvcc/key-range.js';
import { ReadView } from '../../../src/state/reads/read-view.js';
import { MemoryBudget } from '../../../src/state/reads/request-memory.js';
import { mapCommand } from '../../../src/replica/shards/local-group.js';
import { DrivenState, putting, transaction } from '../../state/driven-state.js';
import { groupNamed } from '../../state/shards/two-groups.js';
import { turns } from '../../support/fake-clock.js';
import { countRows, instantClock, PairedStates } from './paired-states.js';

const keys = Array.from({ length: 3000 }, (_, at) => `shop/${1000 + at}`.padEnd(100, '.'));

async function leasing(leased = keys) {
  const pair = new PairedStates(new SimulatedDisk(seededRandom(1)), 100_000);
  pair.run({ kind: 'grant-lease', id: '7', ttlSeconds: 9 });
  pair.run(transaction(...leased.map((key) => putting(key, '', '7')).reverse()));
  await pair.keeper.commit();
  return pair;
}

/** The Lease service for a user who has only `shop/`. */
function serviceOf(pair: PairedStates, limitBytes = 500_000) {
  const rows = countRows(pair, 'l');
  const rowsPerTurn: number[] = [];
  let nowMs = 0;
  const sleep = () => {
    rowsPerTurn.push(rows.take());
    return turns();
  };
  const clock = { ...instantClock, now: () => (nowMs += 0.25), sleep };
  const budget = new MemoryBudget(limitBytes, clock);
  const view = () => new ReadView(pair.state, clock, budget);
  const frontend = { read: () => Promise.resolve(view()), propose: () => Promise.resolve() };
  const identity = { clusterId: 'test', replica: replicaId(1), round: 1 };
  const { administration } = pair.state;
  const replica = {
    frontend,
    view,
    administration,
    identity,
    group: {},
    leaseRemainingMs: (id: string) => -Number(id),
  } as never;
  const tasks = taskRunner(replica);
  const own = new KeySet([withPrefix('shop/')]);
  const knownRights = new Rights(() => ({
    name: 'shop',
    read: own,
    write: own,
    isAdmin: false,
    tokenHashes: [],
  }));
  const call: Call = {
    ...internalCall(),
    knownRights,
    access: { isOn: true, dependsOnLog: () => false } as never,
  };
  const api = new LeaseApi(replica, tasks, clock, seededRandom(1));
  return {
    budget,
    pauses: () => rowsPerTurn.length,
    mostRowsPerTurn: () => Math.max(...rowsPerTurn.splice(0), rows.take()),
    timeToLive: () => api.timeToLive({ ID: 7n, keys: true }, call),
    renew: () => tasks.run({ kind: 'renew', id: '7', respond: () => undefined }, call),
    list: () => api.leases(call),
  };
}

const outcomeOf = (call: Promise<unknown>) => call.then(() => 'ok', String);

describe('many leases', () => {
  it('are listed by expiry, in slices, and within the memory that requests share', async () => {
    const pair = await leasing();
    const ids = Array.from({ length: 2500 }, (_, index) => `${index + 1}`);
    for (const id of ids) pair.run({ kind: 'grant-lease', id, ttlSeconds: 9 });
    const { list, pauses, budget } = serviceOf(pair);
    const reply = await list();
    expect(pauses()).to.be.above(10);
    expect(budget.poolFor(reply.length).holders.size).to.equal(1);
    const bytes = Buffer.concat([...reply.parts]);
    expect(bytes).to.have.lengthOf(reply.length);
    expect(LeaseLeasesResponse.decode(bytes).leases.map(({ ID }) => `${ID}`)).to.deep.equal(ids.toReversed());
    expect(budget.poolFor(reply.length).holders.size).to.equal(0);
  });
});

describe('the keys of a large lease', () => {
  it('are listed in slices, within the memory that requests share', async () => {
    const pair = await leasing();
    const { timeToLive, mostRowsPerTurn, budget } = serviceOf(pair);
    const first = await timeToLive();
    expect(mostRowsPerTurn()).to.be.below(1500);
    expect(budget.holders.size).to.equal(1);
    const second = timeToLive();
    const bytes = Buffer.concat([...first.parts]);
    expect(LeaseTimeToLiveResponse.decode(bytes).keys.join()).to.equal(keys.join());
    expect((await second).length).to.equal(bytes.length);
    expect(await outcomeOf(serviceOf(pair, 300_000).timeToLive())).to.include('do not fit into memory');
  });

  for (const method of ['renew', 'list'] as const) {
    it(`are read once and in slices for the permission to ${method}`, async () => {
      const pair = await leasing();
      const service = serviceOf(pair);
      await service[method]();
      expect(service.mostRowsPerTurn()).to.be.below(1500);
      pair.run(transaction(putting('shop/new', '', '7')));
      await service[method]();
      pair.run(transaction(putting('foreign', '', '7')));
      expect(await outcomeOf(service[method]())).to.include('may not');
      expect(service.mostRowsPerTurn()).to.equal(0);
      pair.run(transaction(putting('foreign')));
      await service[method]();
    });
  }

  it('are read once and in slices for the logged writes of a user', async () => {
    const pair = await leasing();
    const driven = new DrivenState();
    const { state } = pair;
    driven.apply = (command) => pair.apply(command)!;
    driven.issue = (operation, user) => pair.issue(operation, user);
    driven.state = state;
    driven.change('add-role', { role: 'shop' });
    driven.change('grant-permission', { role: 'shop', permission: { type: 2, key: 'shop/', end: 'shop0' } });
    driven.change('add-user', { user: 'shop', passwordHash: 'hash' });
    driven.change('grant-role', { user: 'shop', role: 'shop' });
    const rows = countRows(pair, 'l');
    const mostRowsPerSlice = async () => {
      const counts: number[] = [];
      const write = pair.issue(transaction(putting('shop/new', '', '7')), 'shop');
      await pair.applyInSlices(write, () => Promise.resolve(void counts.push(rows.take())));
      return Math.max(...counts, rows.take());
    };
    expect(await mostRowsPerSlice()).to.be.within(1, 256);
    expect(await mostRowsPerSlice()).to.equal(0);
    expect(pair.store.get('shop/new')?.version).to.equal(2);
  });
});

describe('a group that has released a range', () => {
  function released(pair: PairedStates) {
    const join = mapCommand({ $case: 'join', value: { groups: [groupNamed('two')] } }, groupNamed('one'));
    pair.apply({ kind: 'shard', command: join });
    const move = { number: 1, start: 's', end: 't', source: 1, target: 2 };
    const commandOf = (step: Step) =>
      encodeCommand({
        kind: 'shard',
        command: { kind: { $case: 'step', value: { move, step, piece: undefined } } },
      });
    for (const step of [Step.BEGIN, Step.FREEZE, Step.RELEASE]) pair.apply(commandOf(step));
    return (step: Step) => pair.applyInSlices(commandOf(step), () => Promise.resolve());
  }

  it('defers the deletion of its leased keys when it takes the range back', async () => {
    const pair = await leasing([...keys.slice(0, 900), 'other']);
    pair.run(transaction(putting('shop/1200')));
    await released(pair)(Step.TAKE_OVER);
    expect([pair.store.keyCount, pair.store.backend.deletions.length]).to.deep.equal([2, 1]);
    await pair.keeper.commit();
    await pair.restart();
    pair.expectSame();
  });

  it('erases at most 4 MiB of keys with one command', async () => {
    const pair = await leasing(keys.slice(0, 6).map((key) => key.padEnd(2 ** 20)));
    const take = released(pair);
    for (const keyCount of [2, 0]) {
      await take(Step.DROP);
      expect(pair.store.keyCount).to.equal(keyCount);
    }
  });
});
