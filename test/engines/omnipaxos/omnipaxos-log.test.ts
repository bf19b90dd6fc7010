import { expect } from 'chai';
import { decodeBatch, encodeBatch } from '../../../src/replicated-log/wire.js';
import { batchOf } from '../../support/log-on-peer.js';
import { ballotOf, textOf, valueOf } from '../../support/paxos-values.js';
import { outcome } from './call-outcome.js';
import { electionTimeoutMs, OmnipaxosLogFixture } from './fixtures.js';
import { acceptDecideOf, acceptSyncOf, prepareOf } from './omnipaxos-machine.js';

const never = () => new AbortController().signal;
/** The leader's message `counter`, which appends a batch at the same slot. */
const appendOf = (counter: number, value: Uint8Array, decidedEnd: number) => ({
  ...acceptDecideOf(ballotOf(5, 2), 1, counter, counter, [], decidedEnd),
  values: [value],
});

describe('OmnipaxosLog', () => {
  let fixture: OmnipaxosLogFixture;

  beforeEach(() => {
    fixture = new OmnipaxosLogFixture();
  });
  afterEach(async () => {
    await fixture.log.close();
    expect(fixture.failures).to.deep.equal([]);
  });

  const propose = (text: string, signal = never()) =>
    outcome(fixture.log.propose({ command: valueOf(text), signal }));
  const commandsSent = () =>
    fixture.two
      .of('accept-decide')
      .flatMap(({ values }) => values.map((value) => decodeBatch(value).commands.map(textOf).join(' ')));
  const stopVotes = () => {
    for (const { answers } of fixture.remotes) answers.values = false;
  };
  it('proposes the commands of one turn in one batch and returns each result to its caller', async () => {
    await fixture.lead();
    const results = ['a', 'b', 'c'].map((text) => propose(text));
    await fixture.settle();
    expect(results.map((result) => result())).to.deep.equal(['a at 0', 'b at 0', 'c at 0']);
    expect(commandsSent()).to.deep.equal(['a b c']);
    expect(fixture.applied).to.deep.equal(['0 a', '0 b', '0 c']);
  });

  it('gathers commands while a batch is in flight, but for 2 ms at most', async () => {
    await fixture.lead();
    stopVotes();
    const results = [];
    for (const text of ['a', 'b', 'c', 'd', 'e', 'f']) {
      results.push(propose(text));
      await fixture.settle();
      if (text === 'c') fixture.clock.advance(2);
      await fixture.settle();
    }
    expect(commandsSent()).to.deep.equal(['a', 'b c']);
    expect(fixture.log.status()).to.deep.include({ queuedCommands: 3, queuedBytes: 3 });
    expect(fixture.log.status().open.map(({ slot, proposing }) => [slot, proposing])).to.deep.equal(
      [0, 1].map((slot) => [slot, true]),
    );
    for (const { answers } of fixture.remotes) answers.values = true;
    const accepted = { kind: 'accepted', ballot: fixture.two.of('accept-decide')[0]!.ballot } as const;
    fixture.two.send({ ...accepted, acceptedEnd: 2 });
    await fixture.settle();
    expect(commandsSent(), 'at once when nothing is in flight').to.deep.equal(['a', 'b c', 'd e f']);
    fixture.two.send({ ...accepted, acceptedEnd: 3 });
    await fixture.settle();
    expect(results.map((result) => result())).to.deep.equal([
      'a at 0',
      'b at 1',
      'c at 1',
      'd at 2',
      'e at 2',
      'f at 2',
    ]);
  });

  it('submits commands to the leader as a follower, and answers them when they are applied here', async () => {
    await fixture.follow(1, 1);
    const calls = [propose('a'), propose('b')];
    await fixture.settle();
    const [submit] = fixture.two.of('submit');
    expect(decodeBatch(submit!.value)).to.deep.include({ origin: 1, number: submit!.number });
    expect(decodeBatch(submit!.value).commands.map(textOf)).to.deep.equal(['a', 'b']);
    fixture.two.send({ kind: 'submitted', ballot: ballotOf(5, 2), number: submit!.number });
    fixture.two.send(appendOf(1, submit!.value, 1));
    await fixture.settle();
    expect(
      calls.map((call) => call()),
      'appended, not decided',
    ).to.deep.equal(['waits', 'waits']);
    fixture.two.send(appendOf(2, submit!.value, 3));
    await fixture.settle();
    expect(calls.map((call) => call())).to.deep.equal(['a at 1', 'b at 1']);
    expect(fixture.two.of('submit')).to.have.length(1);
  });

  it('submits a batch again, as it is, until the leader has appended it, and to each later leader', async () => {
    await fixture.follow(0, 0);
    const call = propose('a');
    await fixture.afterMs(3 * electionTimeoutMs);
    const sent = fixture.two.of('submit');
    expect(sent.length).to.be.above(1);
    fixture.two.send({ kind: 'submitted', ballot: ballotOf(5, 2), number: sent[0]!.number });
    await fixture.afterMs(20 * electionTimeoutMs);
    expect(fixture.two.of('submit'), 'after the answer').to.have.length(sent.length);
    fixture.three.send(prepareOf(ballotOf(99, 3), 1));
    await fixture.settle();
    fixture.three.send(acceptSyncOf(ballotOf(99, 3), 1, 0, []));
    await fixture.settle();
    expect(fixture.three.of('submit')).to.deep.equal([sent[0]]);
    expect(call()).to.equal('waits');
  });

  it('does not submit a batch again while the heartbeats behind it are late too', async () => {
    await fixture.follow(1, 1);
    fixture.two.answers.heartbeats = false;
    propose('a');
    for (let counter = 1; counter <= 8; counter += 1) {
      fixture.two.send(appendOf(counter, encodeBatch(batchOf(2, counter, 'x')), counter + 1));
      await fixture.afterMs(electionTimeoutMs);
    }
    expect(fixture.two.of('submit')).to.have.length(1);
  });

  it('appends the batches of followers, and sends them the decided index at once', async () => {
    await fixture.lead();
    const value = encodeBatch(batchOf(2, 7, 'of two'));
    fixture.two.send({ kind: 'submit', number: 7, value });
    await fixture.settle();
    const { ballot } = fixture.two.of('prepare').at(-1)!;
    expect(fixture.two.of('submitted')).to.deep.equal([{ kind: 'submitted', ballot, number: 7 }]);
    expect(fixture.applied).to.deep.equal(['0 of two']);
    const decidedEnds = fixture.remotes.map((remote) => remote.of('accept-decide').at(-1)?.decidedEnd);
    expect(decidedEnds, 'the other follower receives it later').to.deep.equal([1, undefined]);
  });

  it('ignores the batches of others while it does not lead, and while its disk is full', async () => {
    const submit = { kind: 'submit', number: 7, value: encodeBatch(batchOf(3, 7, 'x')) } as const;
    await fixture.follow(0, 0);
    fixture.three.send(submit);
    await fixture.settle();
    expect([fixture.two.of('submit'), fixture.three.of('submitted')]).to.deep.equal([[], []]);
    const leader = new OmnipaxosLogFixture();
    await leader.lead();
    leader.journal.hasSpace = false;
    leader.three.send(submit);
    await leader.settle();
    expect([leader.peer.acceptedEnd, leader.three.of('submitted')]).to.deep.equal([0, []]);
    await leader.log.close();
  });

  it('never submits again what an installed snapshot may cover', async () => {
    await fixture.follow(0, 0);
    fixture.recorded.set('a', 'a as recorded');
    const calls = [propose('a'), propose('b')];
    await fixture.settle();
    const { length } = fixture.two.of('submit');
    await Promise.all([fixture.log.installSnapshot(9, () => undefined), fixture.settle()]);
    expect(calls.map((call) => call())).to.deep.equal(['a as recorded', 'unknown proposed']);
    fixture.two.send(prepareOf(ballotOf(5, 2), 2));
    await fixture.settle();
    fixture.two.send(acceptSyncOf(ballotOf(5, 2), 2, 10, [], { decidedEnd: 10 }));
    await fixture.afterMs(5 * electionTimeoutMs);
    expect(fixture.two.of('submit')).to.have.length(length);
  });

  it('holds requests until there is a leader and rejects them after a timeout', async () => {
    const [write, read] = [propose('a'), outcome(fixture.log.readBarrier(never()))];
    await fixture.lead();
    await fixture.settle();
    expect([write(), read()]).to.deep.equal(['a at 0', 'passed']);
    for (const { answers } of fixture.remotes) answers.heartbeats = false;
    stopVotes();
    await fixture.afterMs(2 * electionTimeoutMs);
    expect(fixture.peer.leadership).to.deep.equal({ kind: 'following', leader: undefined });
    const late = [propose('b'), outcome(fixture.log.readBarrier(never()))];
    await fixture.afterMs(2 * electionTimeoutMs);
    expect(late.map((call) => call())).to.deep.equal(['waits', 'waits']);
    await fixture.afterMs(4 * electionTimeoutMs);
    expect(late.map((call) => call())).to.deep.equal(['not-leader no hint', 'not-leader no hint']);
    const refused = propose('c');
    await fixture.settle();
    expect(refused(), 'and so are later requests').to.equal('not-leader no hint');
    expect(commandsSent()).to.deep.equal(['a']);
  });

  it('submits batches in flight and queued commands to its successor when deposed', async () => {
    await fixture.lead();
    stopVotes();
    const calls = [];
    for (const text of ['a', 'b', 'queued']) {
      calls.push(propose(text));
      await fixture.settle();
      if (text === 'b') fixture.clock.advance(2);
      await fixture.settle();
    }
    await fixture.depose();
    fixture.three.send(prepareOf(ballotOf(99, 3), 1));
    await fixture.settle();
    fixture.three.send(acceptSyncOf(ballotOf(99, 3), 1, 0, []));
    await fixture.settle();
    const submitted = fixture.three.of('submit').map(({ value }) => value);
    expect(submitted.map((value) => decodeBatch(value).commands.map(textOf).join())).to.deep.equal([
      'a',
      'b',
    ]);
    expect(calls.map((call) => call())).to.deep.equal(Array(3).fill('waits'));
  });

  it('fails batches in flight as outcome unknown if there is no leader for five election timeouts', async () => {
    await fixture.lead();
    stopVotes();
    const call = propose('a');
    await fixture.settle();
    for (const { answers } of fixture.remotes) answers.heartbeats = answers.prepares = false;
    await fixture.afterMs(3 * electionTimeoutMs);
    expect(call()).to.equal('waits');
    await fixture.afterMs(5 * electionTimeoutMs);
    expect(call()).to.equal('unknown leadership-lost');
  });

  it('reports the loss of its leader once requests wait no longer', async () => {
    expect(fixture.log.hasLeader, 'before the first election').to.equal(false);
    await fixture.follow(1, 1);
    expect(fixture.log.hasLeader).to.equal(true);
    // The connection stands, but no replica answers.
    for (const { answers } of fixture.remotes) answers.heartbeats = answers.prepares = false;
    await fixture.afterMs(3 * electionTimeoutMs);
    const [early, isEarlyServing] = [propose('a'), fixture.log.hasLeader];
    await fixture.afterMs(5 * electionTimeoutMs);
    const late = propose('b');
    await fixture.settle();
    expect([isEarlyServing, early()]).to.deep.equal([true, 'unknown leadership-lost']);
    expect([fixture.log.hasLeader, late()]).to.deep.equal([false, 'not-leader no hint']);
  });

  it('settles a command when its successor decides it', async () => {
    await fixture.lead();
    stopVotes();
    const call = propose('a');
    await fixture.settle();
    const value = fixture.two.of('accept-decide')[0]!.values[0]!;
    await fixture.depose();
    fixture.three.send(prepareOf(ballotOf(99, 3), 1));
    await fixture.settle();
    fixture.three.send(acceptSyncOf(ballotOf(99, 3), 1, 0, [], { values: [value], decidedEnd: 1 }));
    await fixture.settle();
    expect(fixture.applied).to.deep.equal(['0 a']);
    expect(call()).to.equal('a at 0');
  });

  it('leaves no timer running when closed without a leader', async () => {
    const call = propose('a');
    await fixture.log.close();
    await fixture.settle();
    expect(call()).to.equal('closed');
    expect(fixture.clock.waiting).to.equal(0);
  });

  it('stops the replica when applying a slot fails', async () => {
    const failure = new Error('the state machine failed');
    const failing = new OmnipaxosLogFixture({
      log: {
        stateMachine: {
          apply: () => {
            throw failure;
          },
          recordedResult: () => undefined,
        },
      },
    });
    await failing.lead();
    const call = outcome(failing.log.propose({ command: valueOf('a'), signal: never() }));
    await failing.settle();
    expect(failing.failures).to.deep.equal([failure]);
    expect(call()).to.equal('unknown closed-while-proposed');
    expect(failing.peer.leadership.kind).to.equal('following');
  });
});
