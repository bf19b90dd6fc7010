import { expect } from 'chai';
import { emptyLog, type LogState } from '../../../src/engines/omnipaxos/accepted-log.js';
import { decodeBatch } from '../../../src/replicated-log/wire.js';
import { ballotOf, textOf, valueOf } from '../../support/paxos-values.js';
import { rejection } from '../../support/rejection.js';
import { outcome } from './call-outcome.js';
import { batches, electionTimeoutMs, OmnipaxosLogFixture } from './fixtures.js';
import { acceptDecideOf, prepareOf } from './omnipaxos-machine.js';

const never = () => new AbortController().signal;
const ballot = ballotOf(5, 2);

describe('OmnipaxosLog on a full disk', () => {
  let fixture: OmnipaxosLogFixture;

  beforeEach(() => {
    fixture = new OmnipaxosLogFixture();
  });
  afterEach(async () => {
    await fixture.log.close();
    expect(fixture.failures).to.deep.equal([]);
  });

  const propose = (text: string) => outcome(fixture.log.propose({ command: valueOf(text), signal: never() }));
  const stopVotes = () => {
    for (const { answers } of fixture.remotes) answers.values = false;
  };
  const commandsSent = () =>
    fixture.two
      .of('accept-decide')
      .flatMap(({ values }) => values.map((value) => decodeBatch(value).commands.map(textOf).join(' ')));

  it('rejects writes but serves reads, and accepts writes again when there is space', async () => {
    await fixture.lead();
    stopVotes();
    const inflight = propose('a');
    await fixture.settle();
    fixture.journal.hasSpace = false;
    const refused = propose('b');
    await fixture.settle();
    expect([refused(), fixture.log.status().queuedCommands]).to.deep.equal(['no-space', 0]);
    fixture.two.send({ kind: 'accepted', ballot: ballotOf(1, 1), acceptedEnd: 1 });
    await fixture.settle();
    expect(inflight(), 'decisions are stored and applied').to.equal('a at 0');
    const read = outcome(fixture.log.readBarrier(never()));
    await fixture.settle();
    expect(read()).to.equal('passed');
    expect(commandsSent()).to.deep.equal(['a']);
    fixture.journal.hasSpace = true;
    for (const { answers } of fixture.remotes) answers.values = true;
    const again = propose('c');
    await fixture.settle();
    expect(again()).to.equal('c at 1');
  });

  it('rejects queued writes when their turn comes', async () => {
    await fixture.lead();
    stopVotes();
    propose('a');
    await fixture.settle();
    const queued = propose('queued');
    await fixture.settle();
    fixture.journal.hasSpace = false;
    const late = propose('late');
    await fixture.settle();
    expect([queued(), late()], 'rejected before queueing').to.deep.equal(['waits', 'no-space']);
    fixture.two.send({ kind: 'accepted', ballot: ballotOf(1, 1), acceptedEnd: 1 });
    await fixture.settle();
    expect(queued()).to.equal('no-space');
    expect(commandsSent()).to.deep.equal(['a']);
  });

  it('does not claim leadership, but follows and stores entries of the leader', async () => {
    await fixture.follow(2, 0);
    fixture.journal.hasSpace = false;
    const appends = fixture.journal.appended.length;
    fixture.two.send(acceptDecideOf(ballot, 1, 1, 2, [], 2));
    await fixture.settle();
    expect(fixture.log.applied).to.equal(1);
    fixture.two.send(acceptDecideOf(ballot, 1, 2, 2, ['x'], 2));
    fixture.three.send(prepareOf(ballotOf(6, 3), 1));
    await fixture.afterMs(electionTimeoutMs);
    const kinds = fixture.journal.appended.slice(appends).flatMap(({ records }) => records);
    expect(kinds.map(({ kind }) => kind)).to.deep.equal(['decided']);
    expect(fixture.two.of('accepted')).to.have.length(1);
    expect(fixture.three.of('promise')).to.deep.equal([]);
    fixture.two.answers.heartbeats = false;
    await fixture.afterMs(5 * electionTimeoutMs);
    expect(fixture.peer.leadership.kind).to.equal('following');
    expect(fixture.three.of('prepare')).to.deep.equal([]);
    fixture.journal.hasSpace = true;
    await fixture.afterMs(5 * electionTimeoutMs);
    expect(fixture.peer.leadership.kind).to.equal('leading');
  });
});

describe('OmnipaxosLog.installSnapshot', () => {
  let fixture: OmnipaxosLogFixture;

  beforeEach(() => {
    fixture = new OmnipaxosLogFixture();
  });
  afterEach(async () => {
    await fixture.log.close();
    expect(fixture.failures).to.deep.equal([]);
  });

  const propose = (text: string) => outcome(fixture.log.propose({ command: valueOf(text), signal: never() }));
  const stopVotes = () => {
    for (const { answers } of fixture.remotes) answers.values = false;
  };

  it('replaces the state synchronously once the floor is on disk, and applies later slots', async () => {
    await fixture.follow(8, 2);
    const seen: unknown[] = [];
    fixture.syncs = false;
    void fixture.log.installSnapshot(5, () => seen.push([fixture.log.applied, fixture.peer.floor]));
    await fixture.settle();
    expect(seen).to.deep.equal([]);
    fixture.syncs = true;
    await fixture.settle();
    expect(seen).to.deep.equal([[1, 6]]);
    expect(fixture.log.applied).to.equal(5);
    expect([fixture.peer.decidedEnd, fixture.peer.acceptedEnd]).to.deep.equal([6, 8]);
    fixture.two.send(acceptDecideOf(ballot, 1, 1, 8, [], 8));
    await fixture.settle();
    expect(fixture.applied.slice(-2)).to.deep.equal(['6 command 6', '7 command 7']);
  });

  it('requests a Prepare if the snapshot exceeds the log', async () => {
    await fixture.follow(2, 2);
    await Promise.all([fixture.log.installSnapshot(9, () => undefined), fixture.settle()]);
    expect([fixture.log.applied, fixture.peer.floor, fixture.peer.acceptedEnd]).to.deep.equal([9, 10, 10]);
    expect(fixture.two.of('prepare-request')).to.deep.equal([{ kind: 'prepare-request', promised: ballot }]);
  });

  it('does nothing if the slots are applied already', async () => {
    await fixture.follow(3, 3);
    await fixture.log.installSnapshot(2, () => expect.fail('installed'));
    expect(fixture.peer.floor).to.equal(0);
  });

  it('settles batches in flight with recorded results or as outcome unknown', async () => {
    await fixture.lead();
    stopVotes();
    const calls = [propose('a')];
    await fixture.settle();
    calls.push(propose('b'));
    fixture.clock.advance(2);
    await fixture.settle();
    fixture.recorded.set('a', 'a as recorded');
    await Promise.all([fixture.log.installSnapshot(1, () => undefined), fixture.settle()]);
    await fixture.settle();
    expect(calls.map((call) => call())).to.deep.equal(['a as recorded', 'unknown proposed']);
    expect(fixture.applied).to.deep.equal([]);
  });

  it('is required when the leader has truncated missing slots, and is followed by a request for a Prepare', async () => {
    fixture.peer.start();
    await fixture.settle();
    fixture.two.send(prepareOf(ballot, 1));
    await fixture.settle();
    fixture.two.send({ kind: 'compacted', ballot, floor: 7 });
    await fixture.settle();
    expect(fixture.compactedPeers).to.deep.equal([[2, 7]]);
    await Promise.all([fixture.log.installSnapshot(6, () => undefined), fixture.settle()]);
    await fixture.afterMs(electionTimeoutMs);
    expect(fixture.two.of('prepare-request')).to.have.length.above(0);
    fixture.two.send(prepareOf(ballot, 2));
    await fixture.settle();
    expect(fixture.two.of('promise').at(-1)).to.deep.include({ acceptedEnd: 7, decidedEnd: 7, floor: 7 });
  });

  it('stops the replica if the snapshot cannot be loaded', async () => {
    const other = new OmnipaxosLogFixture();
    const failure = new Error('invalid snapshot');
    other.peer.start();
    await Promise.all([
      other.log.installSnapshot(3, () => {
        throw failure;
      }),
      other.settle(),
    ]);
    expect(other.failures).to.deep.equal([failure]);
  });
});

describe('the Done value of OmnipaxosLog', () => {
  let fixture: OmnipaxosLogFixture;

  beforeEach(() => {
    fixture = new OmnipaxosLogFixture();
  });
  afterEach(async () => {
    await fixture.log.close();
    expect(fixture.failures).to.deep.equal([]);
  });

  it('covers only slots that are applied and could be applied again from disk', async () => {
    await fixture.follow(3, 0);
    const done = () => fixture.peer.registry.watermarks.throughOf(fixture.peer.registry.me);
    fixture.syncs = false;
    fixture.two.send(acceptDecideOf(ballot, 1, 1, 3, [], 3));
    await fixture.afterMs(2 * electionTimeoutMs);
    expect([fixture.log.applied, done()]).to.deep.equal([2, undefined]);
    fixture.syncs = true;
    await fixture.afterMs(electionTimeoutMs);
    expect(done()).to.equal(2);
  });

  it('allows truncation of applied slots only', async () => {
    await fixture.follow(5, 4);
    expect((await rejection(fixture.log.truncate(4), RangeError)).message)
      .to.include('slot 4')
      .and.include('through 3');
    await Promise.all([fixture.log.truncate(1), fixture.settle()]);
    expect(fixture.log.status()).to.deep.include({ floor: 2, held: 3, applied: 3, max: 4 });
  });
});

describe('OmnipaxosLog after a restart', () => {
  const revived = (log: Partial<LogState>, unapplied = new Map<number, Uint8Array>(), through?: number) =>
    new OmnipaxosLogFixture({
      peer: {
        recovered: {
          log: { ...emptyLog, ...log, values: [...(log.values ?? [])] },
          unapplied,
          missingThrough: undefined,
        },
      },
      log: through === undefined ? {} : { recoveredThrough: through },
    });
  const settledReplay = async (fixture: OmnipaxosLogFixture): Promise<void> => {
    const replay = { isOver: false };
    void fixture.log.replay().then(() => (replay.isOver = true));
    for (let turn = 0; !replay.isOver && turn < 50; turn += 1) await fixture.afterMs(10);
    expect(replay.isOver).to.equal(true);
  };

  it('applies recovered slots above the snapshot only in replay()', async () => {
    const values = batches(4, 7);
    const below = new Map(batches(2, 3).map((value, index) => [2 + index, value]));
    const fixture = revived(
      { floor: 4, values, decidedEnd: 7, promised: ballot, accepted: ballot },
      below,
      1,
    );
    await fixture.afterMs(50);
    expect([fixture.log.applied, fixture.applied]).to.deep.equal([1, []]);
    await settledReplay(fixture);
    expect(fixture.applied.map((line) => line.split(' ')[0])).to.deep.equal(['2', '3', '4', '5', '6']);
    expect(fixture.log.lastSlot).to.equal(7);
    await fixture.log.close();
  });

  it('raises the floor above a snapshot that covers undecided slots', async () => {
    const fixture = revived(
      { values: batches(0, 1), decidedEnd: 2, promised: ballot, accepted: ballot },
      undefined,
      4,
    );
    await settledReplay(fixture);
    expect([fixture.log.applied, fixture.peer.floor, fixture.peer.acceptedEnd]).to.deep.equal([4, 5, 5]);
    expect(fixture.journal.records).to.deep.equal([{ kind: 'floor', floor: 5 }]);
    await fixture.log.close();
  });

  it('waits for a snapshot if truncated slots are missing', async () => {
    const fixture = revived({
      floor: 4,
      values: batches(4, 5),
      decidedEnd: 6,
      promised: ballot,
      accepted: ballot,
    });
    await settledReplay(fixture);
    expect([fixture.log.applied, fixture.applied]).to.deep.equal([undefined, []]);
    await Promise.all([fixture.log.installSnapshot(3, () => undefined), fixture.settle()]);
    expect(fixture.log.applied).to.equal(5);
    await fixture.log.close();
  });
});
