import { expect } from 'chai';
import { emptyLog } from '../../../src/engines/omnipaxos/accepted-log.js';
import type { OmnipaxosCore } from '../../../src/engines/omnipaxos/core.js';
import { ReadBarrier } from '../../../src/engines/omnipaxos/read-barrier.js';
import type { Ballot } from '../../../src/replicated-log/ballot.js';
import { LogError } from '../../../src/replicated-log/errors.js';
import { replicaId } from '../../../src/replicated-log/ids.js';
import { ballotOf, valueOf } from '../../support/paxos-values.js';
import { registryOf } from '../../support/registries.js';
import { electionTimeoutMs, OmnipaxosPeerFixture } from './fixtures.js';
import type { FakeRemote } from './fake-remote.js';
import { acceptSyncOf, prepareOf, promiseTo } from './omnipaxos-machine.js';

const never = () => new AbortController().signal;

describe('the OmniPaxos read barrier', () => {
  let fixture: OmnipaxosPeerFixture;
  let barrier: ReadBarrier;
  /** Whether reads may wait for a leader. */
  let mayWait: boolean;
  /** Slots that reads wait for, with the callback that marks them as applied. */
  let awaited: { readonly slot: number; readonly apply: () => void }[];

  const over = (peerFixture: OmnipaxosPeerFixture): void => {
    fixture = peerFixture;
    awaited = [];
    mayWait = true;
    barrier = new ReadBarrier({
      peer: fixture.peer,
      clock: fixture.clock,
      refusal: () => (mayWait ? undefined : { kind: 'not-leader', hint: 'somewhere' }),
      whenApplied: (slot) => new Promise((resolve) => awaited.push({ slot, apply: resolve })),
      trace: () => undefined,
    });
  };
  beforeEach(() => over(new OmnipaxosPeerFixture()));
  afterEach(() => {
    barrier.close();
    fixture.peer.close();
    expect(fixture.failures).to.deep.equal([]);
  });

  /** Makes the peer follow a replica with an empty log. */
  const follow = async (leader: FakeRemote, ballot: Ballot) => {
    leader.heartbeat = { ballot, candidate: true, led: true };
    fixture.peer.start();
    await fixture.settle();
    leader.send(prepareOf(ballot, 1));
    await fixture.settle();
    leader.send(acceptSyncOf(ballot, 1, 0, []));
    await fixture.settle();
  };
  const slots = () => awaited.map(({ slot }) => slot);
  const outcome = (wait: Promise<void>): (() => string) => {
    let became = 'waits';
    wait.then(
      () => (became = 'passed'),
      (error: unknown) => (became = error instanceof LogError ? error.failure.kind : 'other'),
    );
    return () => became;
  };
  const holdConfirms = () => {
    for (const { answers } of fixture.remotes) answers.confirms = false;
  };
  /** Sends a confirmation from one replica, by default for the latest request. */
  const confirm = async (remote = fixture.two, number = remote.of('confirm').at(-1)!.number) => {
    const { ballot } = remote.of('confirm').at(-1)!;
    remote.send({ kind: 'confirmed', ballot, number });
    await fixture.settle();
  };

  it('waits for the slots decided at its start once a majority confirms, without writing', async () => {
    await fixture.lead();
    fixture.peer.proposal(valueOf('a'));
    await fixture.settle();
    holdConfirms();
    const appends = fixture.journal.appended.length;
    const read = outcome(barrier.wait(never()));
    await fixture.settle();
    expect(slots()).to.deep.equal([]);
    fixture.peer.proposal(valueOf('b'));
    await fixture.settle();
    expect(fixture.peer.decidedEnd).to.equal(2);
    await confirm();
    expect(slots(), 'later slots are not awaited').to.deep.equal([0]);
    expect(read()).to.equal('waits');
    awaited[0]!.apply();
    await fixture.settle();
    expect(read()).to.equal('passed');
    const kinds = fixture.journal.appended
      .slice(appends)
      .flatMap(({ records }) => records.map(({ kind }) => kind));
    expect(kinds).to.deep.equal(['entry', 'decided']);
  });

  it('stops waiting for a reported vote that the follower has dropped', async () => {
    const { peer, two } = fixture;
    await fixture.lead();
    for (const { answers } of fixture.remotes) answers.values = answers.prepares = false;
    peer.proposal(valueOf('a'));
    await fixture.settle();
    holdConfirms();
    expect((peer.core as OmnipaxosCore).reportVote(replicaId(2), 1)).to.equal(true);
    outcome(barrier.wait(never()));
    await fixture.settle();
    two.send({ kind: 'prepare-request', promised: peer.core.log.promised });
    await fixture.settle();
    await confirm(fixture.remotes[1]);
    expect(slots(), 'while the follower can still decide the entry').to.deep.equal([]);
    two.send(promiseTo(two.of('prepare').at(-1)!, { acceptedEnd: 0 }));
    await fixture.settle();
    await confirm(fixture.remotes[1]);
    expect(slots()).to.deep.equal([-1]);
  });

  it('waits for the end of the adopted log, even if it is undecided', async () => {
    for (const { answers } of fixture.remotes) answers.values = false;
    fixture.three.answers.prepares = false;
    fixture.two.answers.prepares = false;
    fixture.peer.start();
    await fixture.afterMs(3 * electionTimeoutMs);
    const prepare = fixture.two.of('prepare').at(-1)!;
    const values = ['a', 'b'].map(valueOf);
    fixture.two.send(promiseTo(prepare, { accepted: ballotOf(0, 2), acceptedEnd: 2, first: 0, values }));
    await fixture.settle();
    expect([fixture.peer.leadership.kind, fixture.peer.decidedEnd]).to.deep.equal(['leading', 0]);
    void barrier.wait(never()).catch(() => undefined);
    await fixture.settle();
    expect(slots()).to.deep.equal([1]);
  });

  it('waits for its own log if that was adopted', async () => {
    const log = { ...emptyLog, promised: ballotOf(3, 1), accepted: ballotOf(3, 1), values: [valueOf('a')] };
    over(new OmnipaxosPeerFixture({ recovered: { log, unapplied: new Map(), missingThrough: undefined } }));
    for (const { answers } of fixture.remotes) answers.values = false;
    await fixture.lead();
    expect(fixture.peer.decidedEnd).to.equal(0);
    void barrier.wait(never()).catch(() => undefined);
    await fixture.settle();
    expect(slots()).to.deep.equal([0]);
  });

  it('does not pass without a majority and repeats the request at each election timeout', async () => {
    await fixture.lead();
    holdConfirms();
    const read = outcome(barrier.wait(never()));
    await fixture.settle();
    expect(fixture.two.of('confirm')).to.have.length(1);
    await fixture.afterMs(3 * electionTimeoutMs);
    expect(fixture.two.of('confirm').length).to.be.within(3, 5);
    expect(new Set(fixture.two.of('confirm').map(({ number }) => number)).size, 'the same round').to.equal(1);
    expect([read(), slots()]).to.deep.equal(['waits', []]);
    await confirm(fixture.three);
    expect(slots()).to.have.length(1);
  });

  it('asks only the replicas that were the first to confirm, until one is gone or silent', async () => {
    await fixture.lead();
    const readOnce = async () => {
      const asked = fixture.remotes.map((remote) => remote.of('confirm').length);
      const read = outcome(barrier.wait(never()));
      await fixture.settle();
      for (const { apply } of awaited) apply();
      await fixture.settle();
      expect(read()).to.equal('passed');
      return fixture.remotes.map((remote, index) => remote.of('confirm').length - asked[index]!);
    };
    expect(await readOnce(), 'all are asked first').to.deep.equal([1, 1]);
    expect((await readOnce()).toSorted()).to.deep.equal([0, 1]);
    await fixture.afterMs(electionTimeoutMs);
    expect(await readOnce(), 'after an election timeout').to.deep.equal([1, 1]);
    const [first] = await readOnce();
    const [gone, other] = first === 1 ? [fixture.two, fixture.three] : [fixture.three, fixture.two];
    holdConfirms();
    const before = other.of('confirm').length;
    const read = outcome(barrier.wait(never()));
    await fixture.settle();
    expect(other.of('confirm').length).to.equal(before);
    gone.endStream();
    await fixture.settle();
    expect(other.of('confirm').length).to.equal(before + 1);
    await confirm(other);
    for (const { apply } of awaited) apply();
    await fixture.settle();
    expect(read()).to.equal('passed');
  });

  it('confirms the reads of one turn in one round', async () => {
    await fixture.lead();
    const reads = [outcome(barrier.wait(never())), outcome(barrier.wait(never()))];
    await fixture.settle();
    awaited[0]!.apply();
    await fixture.settle();
    expect(reads.map((read) => read())).to.deep.equal(['passed', 'passed']);
  });

  it('defers a read that arrives after the request to the next round', async () => {
    await fixture.lead();
    holdConfirms();
    const first = outcome(barrier.wait(never()));
    await fixture.settle();
    const [second, third] = [outcome(barrier.wait(never())), outcome(barrier.wait(never()))];
    await fixture.settle();
    const [asked] = fixture.two.of('confirm');
    expect(fixture.two.of('confirm'), 'one round at a time').to.have.length(1);
    await confirm();
    expect(slots()).to.have.length(1);
    expect(fixture.two.of('confirm'), 'one round for all later reads').to.have.length(2);
    await confirm(fixture.two, asked!.number);
    await confirm(fixture.three, asked!.number);
    expect(slots(), 'answers of the first round do not count for the second').to.have.length(1);
    awaited[0]!.apply();
    await fixture.settle();
    expect([first(), second(), third()]).to.deep.equal(['passed', 'waits', 'waits']);
    await confirm();
    awaited[1]!.apply();
    await fixture.settle();
    expect([second(), third()]).to.deep.equal(['passed', 'passed']);
  });

  it('ignores confirmations of another ballot', async () => {
    await fixture.lead();
    holdConfirms();
    void barrier.wait(never()).catch(() => undefined);
    await fixture.settle();
    const { ballot } = fixture.two.of('confirm').at(-1)!;
    fixture.two.send({ kind: 'confirmed', ballot: { ...ballot, round: ballot.round + 1 }, number: 1 });
    await fixture.settle();
    expect(slots()).to.deep.equal([]);
    await confirm();
    expect(slots()).to.have.length(1);
  });

  it('rejects reads that may not wait, and pending reads when leadership is lost', async () => {
    mayWait = false;
    expect(await outcomeOf(barrier.wait(never()))).to.equal('not-leader');
    mayWait = true;
    await fixture.lead();
    holdConfirms();
    const collecting = outcome(barrier.wait(never()));
    await fixture.settle();
    const queued = outcome(barrier.wait(never()));
    await fixture.settle();
    mayWait = false;
    await fixture.depose();
    expect([collecting(), queued()]).to.deep.equal(['not-leader', 'not-leader']);
    await confirm();
    expect(slots()).to.deep.equal([]);
  });

  it('holds reads until there is a leader, or until they may wait no longer', async () => {
    const early = outcome(barrier.wait(never()));
    await fixture.settle();
    expect(early()).to.equal('waits');
    await fixture.lead();
    expect(slots()).to.deep.equal([-1]);
    awaited[0]!.apply();
    await fixture.settle();
    expect(early()).to.equal('passed');
    for (const { answers } of fixture.remotes) answers.heartbeats = false;
    holdConfirms();
    const collecting = outcome(barrier.wait(never()));
    await fixture.afterMs(2 * electionTimeoutMs);
    const queued = outcome(barrier.wait(never()));
    await fixture.settle();
    expect([collecting(), queued()]).to.deep.equal(['waits', 'waits']);
    mayWait = false;
    barrier.restart();
    await fixture.settle();
    expect([collecting(), queued()]).to.deep.equal(['not-leader', 'not-leader']);
  });

  it('starts a new round under a new ballot', async () => {
    await fixture.lead();
    holdConfirms();
    const read = outcome(barrier.wait(never()));
    await fixture.settle();
    const first = fixture.two.of('confirm').at(-1)!;
    for (const remote of fixture.remotes) {
      remote.heartbeat = { ...remote.heartbeat, led: false };
      remote.answers.prepares = false;
    }
    // Refused by a single follower, replica 1 keeps leading. It then finds that the follower has no leader and claims a
    // higher ballot.
    fixture.three.send({ kind: 'not-accepted', promised: ballotOf(9, 3) });
    await fixture.afterMs(2 * electionTimeoutMs);
    expect([fixture.peer.leadership.kind, read()]).to.deep.equal(['preparing', 'waits']);
    fixture.two.send({ kind: 'confirmed', ballot: first.ballot, number: first.number });
    await fixture.settle();
    expect(slots()).to.deep.equal([]);
    for (const remote of fixture.remotes) remote.send(promiseTo(remote.of('prepare').at(-1)!));
    await fixture.settle();
    expect(fixture.peer.leadership).to.deep.equal({ kind: 'leading', ballot: ballotOf(10, 1) });
    await confirm();
    expect(slots()).to.have.length(1);
  });

  it('asks the leader as a follower, and waits until the index is applied here', async () => {
    await follow(fixture.two, ballotOf(5, 2));
    const reads = [outcome(barrier.wait(never()))];
    await fixture.settle();
    reads.push(outcome(barrier.wait(never())));
    await fixture.settle();
    const [request] = fixture.two.of('read-index-request');
    expect(fixture.two.of('read-index-request'), 'one request at a time').to.have.length(1);
    expect(request!.promised).to.deep.equal(ballotOf(5, 2));
    fixture.two.send({ kind: 'read-index', number: request!.number - 1, end: 3 });
    await fixture.settle();
    expect(slots(), 'an answer to an earlier request').to.deep.equal([]);
    fixture.two.send({ kind: 'read-index', number: request!.number, end: 8 });
    await fixture.settle();
    expect([slots(), reads[0]!()]).to.deep.equal([[7], 'waits']);
    awaited[0]!.apply();
    await fixture.settle();
    expect(reads.map((read) => read())).to.deep.equal(['passed', 'waits']);
    expect(fixture.two.of('read-index-request'), 'the next request').to.have.length(2);
  });

  it('repeats the request of a follower, and asks the next leader', async () => {
    await follow(fixture.two, ballotOf(5, 2));
    const read = outcome(barrier.wait(never()));
    await fixture.afterMs(3 * electionTimeoutMs);
    expect(fixture.two.of('read-index-request').length).to.be.above(1);
    await follow(fixture.three, ballotOf(6, 3));
    const request = fixture.three.of('read-index-request').at(-1)!;
    expect(request.number).to.be.above(fixture.two.of('read-index-request')[0]!.number);
    fixture.three.send({ kind: 'read-index', number: request.number, end: 0 });
    await fixture.settle();
    awaited[0]!.apply();
    await fixture.settle();
    expect(read()).to.equal('passed');
  });

  it('answers followers once a majority has confirmed a round that began after their request', async () => {
    await fixture.lead();
    fixture.peer.proposal(valueOf('a'));
    await fixture.settle();
    holdConfirms();
    const own = outcome(barrier.wait(never()));
    await fixture.settle();
    fixture.three.send({ kind: 'read-index-request', number: 40 });
    await fixture.settle();
    await confirm();
    expect(fixture.three.of('read-index'), 'the round had begun before').to.deep.equal([]);
    await confirm();
    expect(fixture.three.of('read-index')).to.deep.equal([{ kind: 'read-index', number: 40, end: 1 }]);
    expect(fixture.three.of('accept-decide').at(-1)!.decidedEnd, 'sent with the answer').to.equal(1);
    expect([slots(), own()]).to.deep.equal([[0, 0], 'waits']);
  });

  it('takes the promise in a request as the confirmation of that request alone', async () => {
    await fixture.lead();
    fixture.peer.proposal(valueOf('a'));
    await fixture.settle();
    holdConfirms();
    const own = outcome(barrier.wait(never()));
    fixture.two.send({ kind: 'read-index-request', number: 30, promised: ballotOf(9, 3) });
    fixture.three.send({ kind: 'read-index-request', number: 40, promised: fixture.peer.core.log.promised });
    await fixture.settle();
    expect(fixture.three.of('read-index')).to.deep.equal([{ kind: 'read-index', number: 40, end: 1 }]);
    expect(fixture.three.of('accept-decide').at(-1)!.decidedEnd, 'sent with the response').to.equal(1);
    expect(fixture.two.of('read-index'), 'another promise').to.deep.equal([]);
    expect([slots(), own()]).to.deep.equal([[], 'waits']);
  });

  it('needs a round for a request whose sender forms no majority with the leader', async () => {
    over(new OmnipaxosPeerFixture({ registry: registryOf(1, 5) }));
    await fixture.lead();
    holdConfirms();
    fixture.two.send({ kind: 'read-index-request', number: 30, promised: fixture.peer.core.log.promised });
    await fixture.settle();
    expect(fixture.two.of('read-index')).to.deep.equal([]);
    for (const remote of fixture.remotes) await confirm(remote);
    expect(fixture.two.of('read-index')).to.have.length(1);
  });

  it('does not answer followers while it does not lead', async () => {
    await follow(fixture.two, ballotOf(5, 2));
    fixture.three.send({ kind: 'read-index-request', number: 1 });
    await fixture.afterMs(2 * electionTimeoutMs);
    expect(fixture.three.of('read-index')).to.deep.equal([]);
    expect(fixture.two.of('read-index-request'), 'nothing is passed on').to.deep.equal([]);
  });

  it('rejects only the aborted read, at every stage', async () => {
    await fixture.lead();
    holdConfirms();
    const aborting = [0, 1, 2].map(() => new AbortController());
    const collecting = outcome(barrier.wait(aborting[0]!.signal));
    await fixture.settle();
    const queued = outcome(barrier.wait(aborting[1]!.signal));
    const other = outcome(barrier.wait(never()));
    aborting[0]!.abort();
    aborting[1]!.abort();
    await fixture.settle();
    expect([collecting(), queued(), other()]).to.deep.equal(['cancelled', 'cancelled', 'waits']);
    const applying = outcome(barrier.wait(aborting[2]!.signal));
    await confirm();
    await confirm();
    aborting[2]!.abort();
    for (const { apply } of awaited) apply();
    await fixture.settle();
    expect([applying(), other()]).to.deep.equal(['cancelled', 'passed']);
    expect(await outcomeOf(barrier.wait(aborting[0]!.signal))).to.equal('cancelled');
  });

  it('rejects all reads when closed', async () => {
    await fixture.lead();
    const applying = outcome(barrier.wait(never()));
    await fixture.settle();
    holdConfirms();
    const collecting = outcome(barrier.wait(never()));
    await fixture.settle();
    const queued = outcome(barrier.wait(never()));
    await fixture.settle();
    barrier.close();
    expect(await outcomeOf(barrier.wait(never()))).to.equal('closed');
    expect([applying(), collecting(), queued()]).to.deep.equal(['closed', 'closed', 'closed']);
  });

  it('confirms only the promised ballot and refuses others', async () => {
    fixture.peer.start();
    await fixture.settle();
    fixture.two.send(prepareOf(ballotOf(5, 2), 1));
    fixture.two.send({ kind: 'confirm', ballot: ballotOf(5, 2), number: 8 });
    fixture.three.send({ kind: 'confirm', ballot: ballotOf(4, 3), number: 9 });
    await fixture.settle();
    expect(fixture.two.of('confirmed')).to.deep.equal([
      { kind: 'confirmed', ballot: ballotOf(5, 2), number: 8 },
    ]);
    expect(fixture.three.of('confirmed')).to.deep.equal([]);
    expect(fixture.three.of('not-accepted')).to.deep.equal([
      { kind: 'not-accepted', promised: ballotOf(5, 2) },
    ]);
  });
});

const outcomeOf = (wait: Promise<void>): Promise<string> =>
  wait.then(
    () => 'passed',
    (error: unknown) => (error instanceof LogError ? error.failure.kind : String(error)),
  );
