import { expect } from 'chai';
import { ballotOf } from '../../support/paxos-values.js';
import { OmnipaxosMachine } from './omnipaxos-machine.js';

/** The peers that were asked since the last call. */
const askedBy = (machine: OmnipaxosMachine): number[] =>
  machine.peers.filter((peer) => machine.sent(peer, 'heartbeat-request').length > 0);

describe('the heartbeats of an OmniPaxos follower', () => {
  const ballot = ballotOf(1, 2);
  const leader = { ballot, candidate: true, led: true };
  function following(members = [1, 2, 3]): OmnipaxosMachine {
    const machine = new OmnipaxosMachine({ members }).connect(3).follow(ballot, []).discard();
    machine.round({ 2: leader, 3: {} });
    return machine;
  }

  it('are requested only from the leader if the two are a majority', () => {
    expect(following().sent()).to.deep.equal([
      { kind: 'heartbeat-request', round: 1, sent: { sync: 1, counter: 0 } },
    ]);
    expect(askedBy(following([1, 2, 3, 4, 5]))).to.deep.equal([2, 3]);
  });

  it('replace a silent leader after two rounds', () => {
    const machine = following().discard();
    machine.round({});
    expect([askedBy(machine), machine.replica.phase.kind]).to.deep.equal([[2, 3], 'following']);
    machine.round({ 3: {} });
    expect(machine.replica.phase.kind).to.equal('preparing');
  });

  it('replace a disconnected leader in the same round', () => {
    const machine = following().discard();
    machine.disconnect(2);
    expect(askedBy(machine)).to.deep.equal([3]);
    machine.round({ 3: {} });
    expect(machine.replica.phase.kind).to.equal('preparing');
  });

  it('lead to no claim unless a majority has responded', () => {
    const machine = following();
    machine.disconnect(2);
    machine.round({});
    expect(machine.replica.log.promised).to.deep.equal(ballot);
  });
});

describe('the heartbeats of an OmniPaxos leader', () => {
  /** Both followers have been sent one entry. Replica 2 is up to date, and the arguments describe replica 3. */
  function leading(counter: number | undefined, acceptedEnd: number): OmnipaxosMachine {
    const machine = new OmnipaxosMachine();
    const ballot = machine.elect();
    machine.propose('a');
    machine.receive(2, { kind: 'accepted', ballot, acceptedEnd: 1 });
    machine.receive(3, { kind: 'accepted', ballot, acceptedEnd });
    machine.receive(2, { kind: 'heartbeat-request', round: 7, sent: { sync: 1, counter: 1 } });
    machine.receive(3, {
      kind: 'heartbeat-request',
      round: 7,
      sent: counter === undefined ? undefined : { sync: 1, counter },
    });
    machine.discard().round({});
    return machine;
  }

  it('are replaced by the requests of its followers for one round', () => {
    const machine = leading(1, 1);
    expect(askedBy(machine)).to.deep.equal([]);
    machine.round({});
    expect([askedBy(machine), machine.replica.leadership.kind]).to.deep.equal([[2, 3], 'leading']);
    machine.round({});
    expect(machine.replica.leadership.kind).to.equal('following');
  });

  it('are requested from a follower that lacks a message, owes a vote, or reports nothing', () => {
    expect([leading(0, 1), leading(1, 0), leading(undefined, 1)].map(askedBy)).to.deep.equal([[3], [3], [3]]);
  });
});
