import { expect } from 'chai';
import { Step, type LeaseName, type LeaseStep } from '../../../gen/synod/shard/v1/state.js';
import { atOnce } from '../../../src/runtime/time-slices.js';
import type { StoreOperation } from '../../../src/state/mvcc/operation.js';
import { hashBytes } from '../../../src/state/mvcc/version.js';
import { entryBytes, usedBytes } from '../../../src/state/quotas/quota.js';
import { applyLeaseStep, fenceOf } from '../../../src/state/shards/leases.js';
import type { Span } from '../../../src/state/mvcc/spans.js';
import { named, putCommand } from '../../support/commands.js';
import {
  copyAll,
  handOver,
  moveAll,
  moveNumber,
  nextPiece,
  twoGroups,
  type GroupState,
} from './two-groups.js';

const id = '7';
const notFound = { kind: 'stored', outcome: 'lease-not-found' };

describe('a lease with keys in another group', () => {
  let one: GroupState, two: GroupState, lease: LeaseName;
  const run = (operation: StoreOperation) =>
    one.apply({ kind: 'store-write', session: one.nextSession(), operation });
  const step = (group: GroupState, kind: LeaseStep['kind'], name = lease, span = { start: 'a', end: 'b' }) =>
    group.shard({ kind: { $case: 'lease', value: { lease: name, span, kind } } });
  const share = (span?: { start: string; end: string }) =>
    step(one, { $case: 'share', value: true }, { id, grant: 0, ttlSeconds: 0 }, span).lease;
  const fence = () => fenceOf(two.state.administration.sharding!, id);
  const adopt = (value = fence()) => step(two, { $case: 'adopt', value });
  const end = (group: GroupState, name = lease) => step(group, { $case: 'end', value: true }, name).hasMore;
  const attach = (group: GroupState, key = 'a1') => group.apply(putCommand(group.nextSession(), key, '', id));
  const revoke = () => run({ kind: 'revoke-lease', id });
  const grant = () => {
    run({ kind: 'grant-lease', id, ttlSeconds: 5 });
    lease = share()!;
  };
  beforeEach(() => {
    [one, two] = twoGroups();
    moveAll(one, two, moveNumber(1));
    grant();
  });

  it('gets keys only where group 1 has recorded it, and no longer once it is ending', () => {
    const write = () => two.apply(named(putCommand(two.nextSession(), 'a1', '', id), 'request'));
    expect([attach(one, 'z'), write()]).to.deep.equal([notFound, notFound]);
    adopt();
    expect(write()).to.have.nested.property('outcome.changes', 1);
    revoke();
    expect(share({ start: 'y', end: 'z' })).to.equal(undefined);
    expect(run({ kind: 'grant-lease', id, ttlSeconds: 5 })).to.include({ outcome: 'lease-exists' });
  });

  it('is not adopted after its end', () => {
    const before = fence();
    revoke();
    end(two);
    adopt(before);
    expect(attach(two)).to.deep.equal(notFound);
  });

  it('is neither adopted nor kept after it has ended while the keys were away', () => {
    const before = fence();
    adopt();
    moveAll(two, one, moveNumber(2));
    revoke();
    moveAll(one, two, moveNumber(3));
    adopt(before);
    expect(attach(two)).to.deep.equal(notFound);
    expect(two.store.leases.size).to.equal(0);
  });

  it('ends after a freeze, at the new owner', () => {
    moveAll(two, one, moveNumber(2));
    attach(one);
    copyAll(one, two, moveNumber(3));
    revoke();
    expect([end(one), end(two), one.store.keyCount]).to.deep.equal([true, true, 1]);
    handOver(one, two, moveNumber(3));
    expect([end(two), two.store.keyCount, two.store.leases.size]).to.deep.equal([false, 0, 0]);
  });

  it('leaves no copy after a cancelled move', () => {
    moveAll(two, one, moveNumber(2));
    attach(one);
    copyAll(one, two, moveNumber(3));
    for (const size of [1, 0]) {
      two.step(moveNumber(3), Step.DISCARD);
      expect(two.store.leases.size).to.equal(size);
    }
  });

  const leaveRoom = (bytes: number) =>
    two.apply({
      kind: 'set-limits',
      quotaBytes: usedBytes(two.store) + bytes,
      historyBytes: 2 ** 30,
      isDefault: false,
    });

  it('is not adopted beyond the quota, unless its copy exists', () => {
    two.apply(two.appending('a0'));
    leaveRoom(entryBytes - 1);
    expect([adopt().isFull, two.store.leases.size, two.state.limits.isFull]).to.deep.equal([true, 0, true]);
    leaveRoom(3 * entryBytes);
    adopt();
    leaveRoom(0);
    expect([adopt().isFull, two.store.leases.size]).to.deep.equal([undefined, 1]);
  });

  it('counts towards the quota of the target of a move', () => {
    moveAll(two, one, moveNumber(2));
    attach(one);
    leaveRoom(2 * entryBytes - 1);
    one.step(moveNumber(3), Step.BEGIN);
    const piece = nextPiece(one, two, moveNumber(3));
    expect(two.step(moveNumber(3), Step.IMPORT, { piece }).problem).to.include('exceed the quota');
    expect(usedBytes(two.store)).to.equal(0);
  });

  it('survives the late end of an earlier lease with its id', () => {
    const earlier = lease;
    revoke();
    step(one, { $case: 'forget', value: 0 });
    grant();
    adopt();
    attach(two);
    end(two, earlier);
    expect(two.store.keyCount).to.equal(1);
  });

  for (const boundsSlots of [false, true]) {
    it(`ends in ${boundsSlots ? 'one command' : 'several commands before state version 15'} if it has many keys`, () => {
      adopt();
      const { store, state } = two;
      for (let index = 0; index < 5000; index += 1) store.put(hashBytes(`a${index}`), hashBytes(''), id);
      store.put(hashBytes('az'), hashBytes(''), id);
      store.commit();
      const context = { store, admits: () => true, version: { boundsSlots } };
      const endIn = (span: Span) =>
        atOnce(
          applyLeaseStep(state.administration.sharding!, context, {
            lease,
            span,
            kind: { $case: 'end', value: true },
          }),
        ).hasMore;
      const span = { start: 'a', end: 'az' };
      expect([endIn(span), endIn(span), store.keyCount, store.leases.size]).to.deep.equal([
        !boundsSlots,
        false,
        1,
        1,
      ]);
      expect([endIn({ start: 'az', end: 'b' }), store.keyCount, store.leases.size]).to.deep.equal([
        false,
        0,
        0,
      ]);
    });
  }

  it('covers any number of spans', () => {
    const starts = Array.from({ length: 40 }, (_, index) => `k${index}/`);
    for (const start of starts) share({ start, end: `${start}z` });
    expect(one.store.leases.get(id)!.share!.spans).to.have.length.below(33);
    expect(['a', ...starts].filter((key) => !one.store.leases.accepts(id, key))).to.be.empty;
  });
});
