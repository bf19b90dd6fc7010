import { expect } from 'chai';
import { Phase, Step } from '../../../gen/synod/shard/v1/state.js';
import { internalCall, type CalledReplica } from '../../../src/api/call/call.js';
import { taskRunner } from '../../../src/api/call/pipeline.js';
import { stateTask } from '../../../src/api/call/task.js';
import { NotHere } from '../../../src/api/call/placement.js';
import { hashText } from '../../../src/runtime/hashed-text.js';
import { oneKey } from '../../../src/state/mvcc/key-range.js';
import { lastRevision } from '../../../src/state/mvcc/lanes.js';
import { isTimed } from '../../../src/state/mvcc/leases.js';
import type { Outcome, Transaction } from '../../../src/state/mvcc/transaction.js';
import { revisionOf } from '../../../src/state/mvcc/version.js';
import { ReadView, StoreRefused } from '../../../src/state/reads/read-view.js';
import { RecentRequests } from '../../../src/state/sessions/recent-requests.js';
import { notHere } from '../../../src/state/shards/ownership.js';
import { restoredGroup } from '../../../src/state/shards/restore.js';
import { identityOf } from '../../../src/state/sessions/session-entry.js';
import { deleteCommand, named } from '../../support/commands.js';
import { FakeClock } from '../../support/fake-clock.js';
import { rejection } from '../../support/rejection.js';
import {
  copyAll,
  handOver,
  moveAll,
  moveNumber,
  nextPiece,
  twoGroups,
  type GroupState,
} from './two-groups.js';

const [first, back] = [moveNumber(1), moveNumber(2)];
const viewOf = ({ state }: GroupState) => new ReadView(state, new FakeClock());
const compact = (group: GroupState) =>
  group.shard({ kind: { $case: 'compact', value: group.store.revision } });

describe('a move between two groups', () => {
  let one: GroupState, two: GroupState;
  beforeEach(() => {
    [one, two] = twoGroups();
    one.apply(one.appending('a1'));
  });

  it('writes in the lane of the group, above a revision that was closed before a restart', () => {
    one.shard({ kind: { $case: 'advance', value: 5121 } });
    one.apply(one.appending('a1'));
    expect(one.store.revision).to.equal(6145);
    one.shard({ kind: { $case: 'advance', value: lastRevision } });
    one.apply(one.appending('a1'));
    expect(one.apply(one.appending('a1'))).to.include({ refusal: 'no-space' });
  });

  it('serves reads but no writes while frozen, and continues above the revision of the release', () => {
    copyAll(one, two, first);
    expect(one.apply(one.appending('a1'))).to.deep.equal(notHere);
    expect([one.get('a1'), two.get('a1')]).to.deep.equal([{ kind: 'get', value: 'x', found: true }, notHere]);
    for (let count = 0; count < 5; count += 1) one.apply(one.appending('other'));
    const { revision } = one.store;
    handOver(one, two, first);
    two.apply(two.appending('a1'));
    expect(two.store.revision).to.be.above(revision);
    expect(one.get('a1')).to.deep.equal(notHere);
  });

  it('is either released or cancelled, and ignores the steps of earlier moves', () => {
    copyAll(one, two, first);
    one.step(first, Step.CANCEL);
    expect(one.step(first, Step.RELEASE).phase).to.equal(Phase.CANCELLED);
    for (const phase of [Phase.DISCARDING, Phase.UNSPECIFIED])
      expect(two.step(first, Step.DISCARD).phase).to.equal(phase);
    expect(two.store.keyCount).to.equal(0);
    const again = moveNumber(3);
    copyAll(one, two, again);
    one.step(again, Step.RELEASE);
    expect(one.step(again, Step.CANCEL).phase).to.equal(Phase.RELEASED);
    handOver(one, two, again);
    moveAll(two, one, moveNumber(4));
    expect([one.step(again, Step.BEGIN), two.step(again, Step.EXPECT)]).to.deep.equal([undefined, undefined]);
  });

  it('imports each piece once, and the last one only after the freeze', () => {
    one.step(first, Step.BEGIN);
    const piece = nextPiece(one, two, first);
    expect(two.step(first, Step.IMPORT, { piece }).phase).to.equal(Phase.INCOMING);
    one.apply(one.appending('a1'));
    two.step(first, Step.IMPORT, { piece: nextPiece(one, two, first) });
    two.step(first, Step.IMPORT, { piece });
    expect(two.store.get('a1')?.value).to.equal('xx');
    const outside = { ...piece, versions: [{ ...piece.versions[0]!, key: Buffer.from('b') }] };
    expect(() => two.step(first, Step.IMPORT, { piece: outside })).to.throw('the piece is invalid');
  });

  it('keeps every revision readable through a compaction of the source, and on the way back', () => {
    const read = ({ store }: GroupState, revision: number) =>
      Array.from(store.range({ key: 'a', end: 'b' }, { revision }), (found) => [
        found.key,
        found.value,
        found.version,
        found.createRevision,
        revisionOf(found),
      ]);
    const states = new Map<number, unknown>();
    const write = (group: GroupState) => {
      for (let count = 0; count < 14; count += 1) {
        const key = `a${count % 4}`;
        group.apply(count % 3 === 2 ? deleteCommand(group.nextSession(), key) : group.appending(key));
        states.set(group.store.revision, read(group, group.store.revision));
      }
    };
    const expectStates = (group: GroupState) =>
      states.forEach((keys, revision) => expect(read(group, revision)).to.deep.equal(keys));
    write(one);
    moveAll(one, two, first);
    write(two);
    expectStates(two);
    two.step(back, Step.BEGIN);
    compact(two);
    moveAll(two, one, back);
    expectStates(one);
    expect(two.store.historyRevision).to.be.above(0);
  });

  it('responds to a retry from its session, also with a refusal', () => {
    const [ran, refused] = [one.appending('a1'), one.appending('a1')];
    one.apply(ran);
    moveAll(one, two, first);
    expect([one.apply(ran), one.apply(refused)]).to.deep.equal([{ kind: 'append' }, notHere]);
    moveAll(two, one, back);
    expect(one.apply(refused)).to.deep.equal(notHere);
  });

  it('takes request ids along, and records no refusal under them', () => {
    one.apply(named(one.appending('a1', '1'), 'ran'));
    expect(two.apply(named(two.appending('a1', '2'), 'early'))).to.deep.equal(notHere);
    moveAll(one, two, first);
    two.apply(named(two.appending('a1', '1'), 'ran'));
    two.apply(named(two.appending('a1', '2'), 'early'));
    expect(two.get('a1')).to.include({ value: 'x12' });
  });

  it("does not displace the target's own request ids", () => {
    const [requests, identity] = [new RecentRequests(2), identityOf({ first: 1, second: 2 })];
    requests.record('own', identity, { kind: 'put' }, 'key');
    for (const id of 'abc')
      requests.import(id, 'key', { result: { kind: 'put' }, text: hashText(''), writeHash: identity.hash });
    expect(requests.view().requests.map(({ id }) => id)).to.deep.equal(['own', 'b', 'c']);
  });

  it('rebuilds a response only from a history that has its keys', () => {
    const transaction: Transaction = {
      compares: [],
      success: [{ kind: 'read', range: oneKey('a1'), revision: undefined }],
      failure: [],
    };
    const outcome: Outcome = { revision: one.store.revision, changes: 0, succeeded: [true] };
    const valuesAt = (group: GroupState) =>
      viewOf(group)
        .replyOf(transaction, outcome)
        ?.operations[0]!.versions.map(({ value }) => value);
    moveAll(one, two, first);
    expect([valuesAt(one), valuesAt(two)]).to.deep.equal([undefined, ['x']]);
    two.apply(two.appending('a1'));
    compact(two);
    moveAll(two, one, back);
    expect(valuesAt(one)).to.equal(undefined);
  });

  it('gives no response from a history that it has purged', () => {
    const read = { kind: 'read', range: oneKey('a1'), revision: undefined } as const;
    const transaction: Transaction = { compares: [], success: [read], failure: [] };
    const outcome: Outcome = { revision: one.store.revision, changes: 0, succeeded: [true] };
    copyAll(one, two, first);
    one.step(first, Step.RELEASE);
    const step = { move: first, step: Step.DROP, piece: undefined };
    one.apply({ kind: 'shard', command: { kind: { $case: 'step', value: step } } });
    expect(viewOf(one).replyOf(transaction, outcome)!.operations[0]!.versions).to.have.lengthOf(1);
    one.store.backend.purge(one.store.revision);
    expect(viewOf(one).replyOf(transaction, outcome)).to.equal(undefined);
  });

  it('rejects a read whose keys leave during its barrier', async () => {
    const read = () => {
      moveAll(one, two, first);
      return Promise.resolve(viewOf(one));
    };
    const tasks = taskRunner({
      view: () => viewOf(one),
      get administration() {
        return one.state.administration;
      },
      frontend: { read },
    } as unknown as CalledReplica);
    const task = { ...stateTask((view) => view.get('a1')), ranges: [oneKey('a1')] };
    expect((await rejection(tasks.run(task, internalCall()), NotHere)).message).to.include('group 2');
  });

  it('rejects a read below the history that has moved with its key', async () => {
    const { revision } = one.store;
    one.apply(one.appending('a1'));
    compact(one);
    moveAll(one, two, first);
    const view = () => viewOf(two);
    const frontend = { read: () => Promise.resolve(view()) };
    const tasks = taskRunner({ view, administration: two.state.administration, frontend } as never);
    const task = { ...stateTask((read) => read.get('a1', revision)), ranges: [oneKey('a1')] };
    expect(two.store.compactRevision).to.be.at.most(revision);
    expect((await rejection(tasks.run(task, internalCall()), StoreRefused)).refusal).to.equal(
      'revision-compacted',
    );
  });

  it('leaves the expiry of restored leases to group 1', () => {
    one.store.leases.renew('7', 60);
    const { map } = one;
    one.state.beginCluster();
    one.state.beginGroup({ clusterId: 'one', group: 2, vacancy: 'restored' }, restoredGroup(map, 2));
    expect(isTimed(one.store.leases.get('7')!)).to.equal(false);
  });

  it('leaves a state that restores as a cluster without shards', () => {
    const { revision } = one.store;
    moveAll(one, two, first);
    moveAll(two, one, back);
    one.state.beginCluster();
    expect([one.state.administration.sharding, one.store.lane]).to.deep.equal([undefined, undefined]);
    expect(revisionOf(one.store.get('a1')!)).to.equal(revision);
    expect(one.store.compactRevision).to.equal(one.store.revision);
  });
});
