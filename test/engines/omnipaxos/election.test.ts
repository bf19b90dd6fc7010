import { expect } from 'chai';
import { Election, type LocalStatus } from '../../../src/engines/omnipaxos/election.js';
import type { Heartbeat } from '../../../src/engines/omnipaxos/messages.js';
import type { Ballot } from '../../../src/replicated-log/ballot.js';
import { replicaId } from '../../../src/replicated-log/ids.js';
import { fixedEpochs } from '../../../src/replicated-log/membership.js';
import { ballotOf } from '../../support/paxos-values.js';
import { OmnipaxosMachine, prepareOf } from './omnipaxos-machine.js';

const low = ballotOf(1, 1);
const newest = ballotOf(9, 3);

describe('the OmniPaxos leader election', () => {
  const epoch = fixedEpochs([1, 2, 3, 4, 5].map(replicaId)).current;
  const electionOf = (promised?: Ballot) => new Election({ me: replicaId(2), epoch, promised });
  const standing = (changes: Partial<LocalStatus> = {}): LocalStatus => ({
    promised: undefined,
    eligible: true,
    isConnected: () => true,
    ...changes,
  });
  const deliver = (election: Election, heartbeats: Readonly<Record<number, Partial<Heartbeat>>>) => {
    for (const [peer, heartbeat] of Object.entries(heartbeats)) {
      const { round } = election;
      const defaults = { kind: 'heartbeat', round, ballot: undefined, candidate: false, led: false } as const;
      election.onHeartbeat(replicaId(Number(peer)), { ...defaults, ...heartbeat });
    }
  };

  it('claims a higher ballot when connected to a majority without a leader', () => {
    const election = electionOf();
    expect(election.endRound(standing())).to.equal(undefined);
    deliver(election, { 1: {}, 3: {} });
    expect(election.endRound(standing())).to.deep.equal(ballotOf(1, 2));
    expect(electionOf(ballotOf(6, 5)).endRound(standing()), 'no peer responds').to.equal(undefined);
    const restarted = electionOf(ballotOf(6, 5));
    deliver(restarted, { 1: {}, 3: {} });
    expect(restarted.endRound(standing({ isConnected: (peer) => peer !== 5 }))).to.deep.equal(ballotOf(7, 2));
    const promised = electionOf();
    deliver(promised, { 1: {}, 3: {} });
    expect(promised.endRound(standing({ promised: ballotOf(8, 2) }))).to.deep.equal(ballotOf(9, 2));
  });

  it('claims no ballot without a connection to a majority', () => {
    const election = electionOf();
    deliver(election, { 1: {} });
    expect(election.endRound(standing())).to.equal(undefined);
    deliver(election, { 1: {}, 3: {} });
    expect(election.hasMajorityResponded).to.equal(true);
    election.onDisconnected(replicaId(3));
    expect(election.hasMajorityResponded).to.equal(false);
    expect(election.endRound(standing())).to.equal(undefined);
    expect(election.isQuorumConnected).to.equal(false);
  });

  it('claims no ballot while ineligible and reports so in its heartbeats', () => {
    const election = electionOf();
    deliver(election, { 1: {}, 3: {} });
    expect(election.endRound(standing({ eligible: false }))).to.equal(undefined);
    expect(election.isQuorumConnected).to.equal(true);
    const asked = { kind: 'heartbeat-request', round: 4, sent: undefined } as const;
    expect(election.replyTo(asked)).to.deep.include({ round: 4, candidate: false });
    deliver(election, { 1: {}, 3: {} });
    expect(election.endRound(standing())).to.deep.equal(ballotOf(1, 2));
    expect(election.replyTo(asked)).to.deep.include({ candidate: true, led: true });
  });

  it('sends its ballot only once the promise is on disk', () => {
    const election = electionOf();
    deliver(election, { 1: {}, 3: {} });
    const claim = election.endRound(standing())!;
    const asked = { kind: 'heartbeat-request', round: 4, sent: undefined } as const;
    expect(election.replyTo(asked).ballot).to.equal(undefined);
    election.onClaimDurable(claim);
    expect(election.replyTo(asked).ballot).to.deep.equal(claim);
  });

  it('follows the highest ballot among the eligible replicas', () => {
    const election = electionOf();
    deliver(election, {
      1: { ballot: ballotOf(3, 1), candidate: true },
      3: { ballot: ballotOf(4, 3), candidate: true },
      4: { ballot: ballotOf(9, 4), candidate: false },
    });
    expect(election.endRound(standing())).to.equal(undefined);
    expect([election.leader, election.hasLiveLeader]).to.deep.equal([ballotOf(4, 3), true]);
  });

  it('follows its own promise, also after a restart', () => {
    expect(electionOf(low).leader).to.deep.equal(low);
    const election = electionOf(low);
    deliver(election, { 1: { ballot: low, candidate: true }, 4: {} });
    expect(election.endRound(standing({ promised: newest }))).to.equal(undefined);
    expect([election.leader, election.hasLiveLeader]).to.deep.equal([newest, false]);
    deliver(election, { 1: { ballot: low, candidate: true }, 3: { ballot: newest, candidate: true } });
    expect(election.endRound(standing({ promised: newest }))).to.equal(undefined);
    expect(election.hasLiveLeader).to.equal(true);
  });

  it('accepts a Prepare as a sign of life regardless of the heartbeat', () => {
    const election = electionOf(low);
    deliver(election, { 1: { ballot: low, candidate: false }, 3: {} });
    election.onPrepareReceived(replicaId(1), ballotOf(2, 1));
    expect(election.endRound(standing({ promised: ballotOf(2, 1) }))).to.equal(undefined);
    expect([election.leader, election.hasLiveLeader]).to.deep.equal([ballotOf(2, 1), true]);
    deliver(election, { 1: { ballot: low, candidate: false }, 3: {} });
    expect(election.endRound(standing()), 'for that round').to.deep.equal(ballotOf(3, 2));
  });

  it('accepts replication messages as a sign of life unless a heartbeat contradicts them', () => {
    const election = electionOf(low);
    deliver(election, { 3: {} });
    election.onLeaderMessage(replicaId(1), low);
    expect(election.endRound(standing())).to.equal(undefined);
    expect(election.hasLiveLeader).to.equal(true);
    deliver(election, { 1: { ballot: low, candidate: false }, 3: {} });
    election.onLeaderMessage(replicaId(1), low);
    expect(election.endRound(standing()), 'the leader cannot lead').to.deep.equal(ballotOf(2, 2));
    const silent = electionOf(low);
    deliver(silent, { 3: {} });
    silent.onLeaderMessage(replicaId(1), low);
    silent.endRound(standing());
    for (const expected of [undefined, ballotOf(2, 2)]) {
      deliver(silent, { 3: {}, 4: {} });
      expect(silent.endRound(standing()), 'for one round').to.deep.equal(expected);
    }
  });

  it('replaces a leader at once whose connection ended after its heartbeat', () => {
    const election = electionOf(low);
    deliver(election, { 1: { ballot: low, candidate: true }, 3: {}, 4: {} });
    election.onLeaderMessage(replicaId(1), low);
    election.onDisconnected(replicaId(1));
    expect(election.endRound(standing({ isConnected: (peer) => peer !== 1 }))).to.deep.equal(ballotOf(2, 2));
  });

  it('accepts replies of a connected follower as a sign of life', () => {
    const election = electionOf();
    election.onFollowerReply(replicaId(1));
    deliver(election, { 3: {} });
    expect(election.endRound(standing())).to.deep.equal(ballotOf(1, 2));
    for (const peer of [1, 3]) election.onFollowerReply(replicaId(peer));
    election.onDisconnected(replicaId(3));
    election.endRound(standing());
    expect(election.isQuorumConnected).to.equal(false);
    deliver(election, { 3: {} });
    election.endRound(standing());
    expect(election.isQuorumConnected, 'for one round').to.equal(false);
  });

  it('accepts a heartbeat that is one round late unless there is a newer one', () => {
    const leads = { ballot: newest, candidate: true };
    const after = (rounds: number, ...heartbeats: readonly Partial<Heartbeat>[]) => {
      const election = electionOf();
      for (let round = 0; round < rounds; round += 1) election.endRound(standing({ eligible: false }));
      for (const heartbeat of heartbeats) deliver(election, { 1: {}, 3: heartbeat });
      election.endRound(standing({ eligible: false }));
      return [election.isQuorumConnected, election.hasLiveLeader, election.lateHeartbeats];
    };
    expect(after(1, { round: 0, ...leads })).to.deep.equal([true, true, 1]);
    expect(after(2, { round: 0, ...leads })).to.deep.equal([false, false, 1]);
    expect(after(1, { round: 2, ...leads })).to.deep.equal([false, false, 0]);
    expect(after(1, { round: 1, ...leads }, { round: 0 })).to.deep.equal([true, true, 1]);
    expect(after(1, { round: 0 }, { round: 1, ...leads })).to.deep.equal([true, true, 1]);
  });

  it('does not claim again because of a heartbeat from before the Prepare of its successor', () => {
    const election = electionOf();
    deliver(election, { 1: {}, 3: {} });
    const claim = election.endRound(standing())!;
    deliver(election, { 1: {}, 3: {} });
    election.onRefusal(replicaId(3), newest);
    expect(election.endRound(standing({ promised: claim }))).to.equal(undefined);
  });

  it('reports a leader as soon as its Prepare has arrived', () => {
    const election = electionOf();
    election.onPrepareReceived(newest.replica, newest);
    expect(election.replyTo({ kind: 'heartbeat-request', round: 0, sent: undefined }).led).to.equal(true);
  });

  it('claims above the promises that it was refused for', () => {
    const election = electionOf();
    deliver(election, { 1: {}, 3: {} });
    const claim = election.endRound(standing())!;
    election.onClaimDurable(claim);
    election.onRefusal(replicaId(3), newest);
    deliver(election, { 1: {}, 3: { led: true } });
    expect(election.endRound(standing({ promised: claim }))).to.equal(undefined);
    deliver(election, { 1: {}, 4: {} });
    expect(
      election.endRound(standing({ promised: claim })),
      'the followers that refused do not respond',
    ).to.equal(undefined);
    deliver(election, { 1: {}, 3: {} });
    expect(election.endRound(standing({ promised: claim }))).to.deep.equal(ballotOf(10, 2));
    deliver(election, { 1: {}, 3: {} });
    expect(election.endRound(standing({ promised: claim })), 'once').to.equal(undefined);
  });
});

describe('an OmniPaxos replica whose leader does not respond', () => {
  const following = (): OmnipaxosMachine => {
    const machine = new OmnipaxosMachine({ me: 2 }).connect(1, 3);
    machine.round({ 1: { ballot: low, candidate: true }, 3: {} });
    machine.follow(low, ['a']);
    machine.round({ 1: { ballot: low, candidate: true }, 3: {} });
    expect(machine.replica.election.hasLiveLeader).to.equal(true);
    return machine;
  };
  const promised = (machine: OmnipaxosMachine) => machine.replica.log.promised;

  it('waits one more round while the connection stands and then takes over', () => {
    const machine = following();
    machine.round({ 3: {} });
    expect(promised(machine)).to.deep.equal(low);
    expect(machine.replica.election.hasLiveLeader).to.equal(false);
    machine.round({ 3: {} });
    expect(promised(machine)).to.deep.equal(ballotOf(2, 2));
  });

  it('waits again only after the leader has responded', () => {
    const machine = following();
    machine.round({ 3: {} });
    machine.round({ 1: { ballot: low, candidate: true }, 3: {} });
    machine.round({ 3: {} });
    expect(promised(machine)).to.deep.equal(low);
    machine.round({ 3: {} });
    expect(promised(machine)).to.deep.equal(ballotOf(2, 2));
  });

  it('takes over at once when the connection ends or the leader reports that it cannot lead', () => {
    const gone = following();
    gone.disconnect(1);
    gone.round({ 3: {} });
    expect(promised(gone)).to.deep.equal(ballotOf(2, 2));
    const unable = following();
    unable.round({ 1: { ballot: low, candidate: false }, 3: {} });
    expect(promised(unable)).to.deep.equal(ballotOf(2, 2));
  });

  it('follows its promise and claims nothing while that leader responds', () => {
    const machine = following();
    machine.receive(3, prepareOf(newest, 1));
    machine.round({ 1: { ballot: low, candidate: true } });
    expect(machine.replica.election.leader).to.deep.equal(newest);
    machine.round({ 1: { ballot: low, candidate: true }, 3: { ballot: newest, candidate: true } });
    expect(promised(machine)).to.deep.equal(newest);
    expect(machine.replica.election.hasLiveLeader).to.equal(true);
  });
});
