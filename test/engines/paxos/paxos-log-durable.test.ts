import { expect } from 'chai';
import type { PaxosRecord } from '../../../src/engines/paxos/messages.js';
import type { RecoveredPaxos } from '../../../src/engines/paxos/recovery.js';
import { LogError } from '../../../src/replicated-log/errors.js';
import { replicaId } from '../../../src/replicated-log/ids.js';
import { turns } from '../../support/fake-clock.js';
import { HeldJournal } from '../../support/held-journal.js';
import { batchOf, decisionOf, decisions, logOnPeer, type LogOnPeer } from '../../support/log-on-peer.js';
import { valueOf } from '../../support/paxos-values.js';
import { agreeToAll, fromTwo } from '../../support/peer-world.js';
import { rejection } from '../../support/rejection.js';

const two = replicaId(2);
const three = replicaId(3);
const never = () => new AbortController().signal;

/** The outcome of a call: its result, or the kind of its failure with the reason. */
const outcome = (call: Promise<string>): Promise<string> =>
  call.catch((error: unknown) => {
    if (!(error instanceof LogError)) return String(error);
    const { failure } = error;
    return failure.kind === 'refused' ? failure.reason : failure.kind;
  });
const decide = async ({ peer }: LogOnPeer, first: number, last: number): Promise<void> => {
  for (const decision of decisions(first, last)) await peer.handleDecide(fromTwo(decision));
};
const doneThrough = ({ peer }: LogOnPeer) => peer.registry.watermarks.throughOf(peer.registry.me);

describe('the Done value of PaxosLog', () => {
  it('covers only slots that are applied and could be applied again from disk', async () => {
    const journal = new HeldJournal<PaxosRecord>();
    const on = logOnPeer({ journal });
    await decide(on, 0, 2);
    expect(on.log.applied).to.equal(2);
    expect(doneThrough(on)).to.equal(undefined);
    journal.appended[0]!.resolve();
    journal.appended[2]!.resolve();
    await turns();
    expect(doneThrough(on), 'a gap between synced decisions').to.equal(0);
    journal.sync();
    await turns();
    expect(doneThrough(on)).to.equal(2);
  });

  it('follows the applied slots when decisions are synced out of order', async () => {
    const on = logOnPeer();
    await decide(on, 1, 2);
    await turns();
    expect(doneThrough(on)).to.equal(undefined);
    await decide(on, 0, 0);
    await turns();
    expect(doneThrough(on)).to.equal(2);
  });
});

describe('PaxosLog.truncate', () => {
  it('drops only applied slots', async () => {
    const on = logOnPeer();
    await decide(on, 0, 4);
    await on.log.truncate(2);
    expect(on.log.status()).to.deep.include({ min: 0, floor: 3, held: 2, applied: 4 });
    const error = await rejection(on.log.truncate(5), RangeError);
    expect(error.message).to.include('slot 5').and.include('through 4');
    expect(on.log.status().heldBytes).to.equal(
      decisions(3, 4).reduce((sum, { value }) => sum + value.length, 0),
    );
  });
});

const nothing: RecoveredPaxos = {
  floor: 0,
  floorToRecord: undefined,
  highestRound: 0,
  instances: new Map(),
  unapplied: new Map(),
  abstention: undefined,
  missingThrough: undefined,
};

describe('PaxosLog.installSnapshot', () => {
  let on: LogOnPeer;
  let journal: HeldJournal<PaxosRecord>;

  beforeEach(() => {
    journal = new HeldJournal();
    on = logOnPeer({ journal });
    for (const { answers } of on.others) answers.prepare = () => 'lost';
  });
  const synced = async () => {
    journal.sync();
    await turns();
  };

  it('replaces the state synchronously once the floor is on disk', async () => {
    await decide(on, 0, 1);
    await decide(on, 5, 7);
    await synced();
    const seen: unknown[] = [];
    void on.log.installSnapshot(5, () => seen.push([on.log.applied, on.peer.floor]));
    await turns();
    expect(seen).to.deep.equal([]);
    await synced();
    expect(seen).to.deep.equal([[1, 6]]);
    expect(on.log.applied, 'later decisions are applied').to.equal(7);
    expect(on.applied.slice(-2)).to.deep.equal(['6 command 6', '7 command 7']);
    expect(doneThrough(on)).to.equal(7);
  });

  it('does nothing if the slots are applied already, or are by the time the floor is on disk', async () => {
    await decide(on, 0, 4);
    await on.log.installSnapshot(4, () => expect.fail('installed'));
    let installed = false;
    void on.log.installSnapshot(5, () => (installed = true));
    await decide(on, 5, 5);
    await synced();
    expect([installed, on.log.applied, on.peer.floor]).to.deep.equal([false, 5, 6]);
  });

  it('settles batches in flight with recorded results or as outcome unknown', async () => {
    const first = outcome(on.log.propose({ command: valueOf('a'), signal: never() }));
    const second = outcome(on.log.propose({ command: valueOf('b'), signal: never() }));
    await synced();
    on.recorded.set('a', 'a as recorded');
    void on.log.installSnapshot(3, () => undefined);
    await synced();
    expect(await first).to.equal('a as recorded');
    agreeToAll(on);
    for (let count = 0; count < 20; count += 1) {
      await on.afterMs(100);
      journal.sync();
    }
    expect(await second, 'a queued command is proposed').to.equal('b at 4');
    expect(on.applied, 'batches in flight are not proposed again').to.deep.equal(['4 b']);
    for (const { answers } of on.others) answers.prepare = answers.accept = () => 'lost';
    const third = outcome(on.log.propose({ command: valueOf('c'), signal: never() }));
    await turns();
    void on.log.installSnapshot(5, () => undefined);
    await synced();
    expect(await third).to.equal('outcome-unknown');
  });

  it('does not affect a batch proposed above the snapshot', async () => {
    await decide(on, 7, 7);
    const above = outcome(on.log.propose({ command: valueOf('a'), signal: never() }));
    await synced();
    void on.log.installSnapshot(7, () => undefined);
    await synced();
    agreeToAll(on);
    for (let count = 0; count < 20; count += 1) {
      await on.afterMs(100);
      journal.sync();
    }
    expect(await above).to.equal('a at 8');
  });

  it('resumes proposals that wait for room in the window after a truncation', async () => {
    await on.log.close();
    const recovered: RecoveredPaxos = { ...nothing, floor: 100, missingThrough: 99 };
    on = logOnPeer({ peer: { recovered } });
    agreeToAll(on);
    await on.log.replay();
    expect(on.log.applied).to.equal(undefined);
    const waits = outcome(on.log.propose({ command: valueOf('a'), signal: never() }));
    await on.afterMs(300);
    expect(on.two.prepares).to.deep.equal([]);
    await on.log.installSnapshot(99, () => undefined);
    await on.afterMs(300);
    expect(await waits).to.equal('a at 100');
  });

  it('stops the replica if the snapshot cannot be loaded', async () => {
    const failure = new Error('invalid snapshot');
    void on.log.installSnapshot(3, () => {
      throw failure;
    });
    await synced();
    expect(on.failures).to.deep.equal([failure]);
    expect(await outcome(on.log.propose({ command: valueOf('late'), signal: never() }))).to.equal('closed');
  });
});

describe('PaxosLog on a full disk', () => {
  it('rejects new and queued writes', async () => {
    const journal = new HeldJournal<PaxosRecord>();
    const on = logOnPeer({ journal });
    const inflight = outcome(on.log.propose({ command: valueOf('a'), signal: never() }));
    const queued = outcome(on.log.propose({ command: valueOf('b'), signal: never() }));
    await turns();
    journal.hasSpace = false;
    expect(await outcome(on.log.propose({ command: valueOf('c'), signal: never() }))).to.equal('no-space');
    expect(on.log.status().queuedCommands).to.equal(1);
    on.log.rejectQueued();
    expect(await queued).to.equal('no-space');
    await on.peer.handleDecide(fromTwo(decisionOf(0, batchOf(1, 1, 'a'))));
    expect(await inflight).to.equal('a at 0');
  });

  it('rejects a waiting batch when its turn comes, without proposing it in another slot', async () => {
    const journal = new HeldJournal<PaxosRecord>();
    const on = logOnPeer({ journal });
    const moved = outcome(on.log.propose({ command: valueOf('a'), signal: never() }));
    const queued = outcome(on.log.propose({ command: valueOf('b'), signal: never() }));
    await turns();
    journal.hasSpace = false;
    await on.peer.handleDecide(fromTwo(decisionOf(0, batchOf(2, 1, 'theirs'))));
    expect([await moved, await queued]).to.deep.equal(['no-space', 'no-space']);
    expect(on.applied).to.deep.equal(['0 theirs']);
    expect(on.peer.openInstances()).to.deep.equal([]);
  });

  it('fills no slots for new voters until there is space', async () => {
    const journal = new HeldJournal<PaxosRecord>();
    journal.hasSpace = false;
    const on = logOnPeer({ journal });
    on.log.fillThrough(1);
    await turns();
    expect(on.peer.openInstances()).to.deep.equal([]);
    journal.hasSpace = true;
    on.log.fillThrough(1);
    await turns();
    expect(on.peer.openInstances().map(([slot]) => slot)).to.deep.equal([0]);
  });

  it('still serves read barriers', async () => {
    const journal = new HeldJournal<PaxosRecord>();
    journal.hasSpace = false;
    const on = logOnPeer({ journal });
    await decide(on, 0, 2);
    on.two.answers.reach = () => ({ highestAccepted: 2 });
    await on.log.readBarrier(never());
    expect(on.log.applied).to.equal(2);
  });
});

describe('PaxosLog with peers that have truncated their logs', () => {
  it('reports the peer that has compacted slots and fetches the remaining ones', async () => {
    const reported: unknown[] = [];
    const on = logOnPeer();
    on.peer.onPeerCompacted((...event) => reported.push(event));
    on.two.answers.learn = ({ firstSlot, lastSlot }) => ({
      decided: decisions(10, 19)
        .filter(({ slot }) => slot >= firstSlot && slot <= lastSlot)
        .slice(0, 5),
      compacted: firstSlot < 10 ? { kind: 'compacted', floor: 10 } : undefined,
    });
    on.log.catchUpWith(two, 19);
    await turns();
    expect(reported).to.deep.equal([[2, 0, 10]]);
    expect(on.peer.status(19)).to.deep.include({ kind: 'decided' });
    expect(on.two.learns).to.deep.equal([
      { firstSlot: 0, lastSlot: 19 },
      { firstSlot: 15, lastSlot: 19 },
    ]);
    on.log.catchUpWith(two, 19);
    await turns();
    expect(reported, 'reported while the slot is missing').to.have.length(2);
    expect(on.two.learns.slice(2), 'without requesting the whole page again').to.deep.equal([
      { firstSlot: 0, lastSlot: 0 },
    ]);
  });

  it('fills gaps only above the floors that peers have reported', async () => {
    const on = logOnPeer();
    agreeToAll(on);
    on.two.answers.learn = () => ({ decided: [], compacted: { kind: 'compacted', floor: 10 } });
    on.log.catchUpWith(two, 12);
    await on.afterMs(1000);
    const proposed = [...new Set(on.two.prepares.map(({ slot }) => slot))];
    expect(proposed).to.deep.equal([10, 11, 12]);
    expect(on.log.applied).to.equal(undefined);
  });

  it('fetches from another peer what one has compacted', async () => {
    const on = logOnPeer();
    on.two.answers.learn = () => ({ decided: [], compacted: { kind: 'compacted', floor: 10 } });
    on.three.answers.learn = ({ firstSlot }) => ({ decided: decisions(firstSlot, 9), compacted: undefined });
    on.log.catchUpWith(two, 9);
    await turns();
    on.log.catchUpWith(three, 9);
    await turns();
    expect(on.log.applied).to.equal(9);
  });
});

describe('the read barrier of PaxosLog', () => {
  let on: LogOnPeer;
  beforeEach(() => {
    on = logOnPeer();
    agreeToAll(on);
    on.three.answers.reach = () => 'lost';
  });

  it('passes at once when everything is applied', async () => {
    await decide(on, 0, 4);
    on.two.answers.reach = () => ({ highestAccepted: 4 });
    await on.log.readBarrier(never());
    expect(on.log.applied).to.equal(4);
    expect(on.clock.now()).to.equal(0);
  });

  it('fetches decisions from a peer that has them, without proposing', async () => {
    on.two.answers.reach = () => ({ highestAccepted: 4 });
    on.two.answers.learn = ({ firstSlot, lastSlot }) => ({
      decided: decisions(firstSlot, lastSlot),
      compacted: undefined,
    });
    on.two.learnedThrough = 4;
    await on.log.readBarrier(never());
    expect(on.log.applied).to.equal(4);
    expect(on.clock.now()).to.equal(0);
    expect(on.two.prepares).to.deep.equal([]);
  });

  it('fills undecided slots within 200 ms with the accepted value', async () => {
    await decide(on, 0, 1);
    on.two.answers.reach = () => ({ highestAccepted: 3 });
    const vote = { ballot: { round: 1, replica: two }, value: decisionOf(3, batchOf(2, 9, 'voted')).value };
    on.two.answers.prepare = ({ slot }) => ({ kind: 'promise', vote: slot === 3 ? vote : undefined });
    on.three.answers.prepare = () => 'lost';
    let passed = false;
    void on.log.readBarrier(never()).then(() => (passed = true));
    await turns();
    expect(passed).to.equal(false);
    await on.afterMs(200);
    expect(passed).to.equal(true);
    expect(on.applied.at(-1)).to.equal('3 voted');
  });

  it('waits for all slots below its own floor if truncated slots are missing', async () => {
    await on.log.close();
    const recovered: RecoveredPaxos = { ...nothing, floor: 100, missingThrough: 99 };
    on = logOnPeer({ peer: { recovered } });
    await on.log.replay();
    on.two.answers.reach = () => ({ highestAccepted: undefined });
    let passed = false;
    void on.log.readBarrier(never()).then(() => (passed = true));
    await on.afterMs(1000);
    expect(passed).to.equal(false);
    await on.log.installSnapshot(99, () => undefined);
    await turns();
    expect(passed).to.equal(true);
  });

  it('rejects as closed when the log is closed', async () => {
    on.two.answers.reach = () => ({ highestAccepted: 9 });
    const read = on.log.readBarrier(never());
    await turns();
    await on.log.close();
    expect((await rejection(read, LogError)).failure.kind).to.equal('closed');
  });
});
