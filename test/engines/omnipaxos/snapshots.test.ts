import { expect } from 'chai';
import { ballotOf } from '../../support/paxos-values.js';
import { OmnipaxosMachine, promiseTo } from './omnipaxos-machine.js';

describe('a snapshot with the decisions of a later leader', () => {
  it('does not decide the entries that a deposed leader has sent to its followers', () => {
    const machine = new OmnipaxosMachine({ members: [1, 2, 3, 4, 5] });
    machine.elect();
    machine.propose('never', 'chosen');
    machine.discard().perform(machine.replica.installSnapshot(1));
    machine.perform(machine.replica.sendDecided());
    expect(machine.sent(undefined, 'accept-decide')).to.deep.equal([]);
  });

  it('lets that leader claim a new ballot if its successor is gone', () => {
    const machine = new OmnipaxosMachine();
    const { round } = machine.elect();
    machine.discard().perform(machine.replica.installSnapshot(1));
    machine.round({ 2: {}, 3: {} });
    expect(machine.sent(2, 'prepare').map(({ ballot }) => ballot.round)).to.deep.equal([round + 1]);
  });

  it('does not decide the entries of a candidate by the promise of a replica that has installed it', () => {
    const machine = new OmnipaxosMachine({ members: [1, 2, 3, 4, 5] });
    machine.follow(ballotOf(1, 5), ['never', 'chosen']).disconnect(5);
    machine.connect(2, 3).round({ 2: {}, 3: {} });
    const promise = (from: number, changes = {}) =>
      machine.receive(from, promiseTo(machine.sent(from, 'prepare')[0]!, changes));
    promise(2);
    // Meanwhile 2, 4 and 5 decide other values under a higher ballot.
    promise(3, { accepted: undefined, floor: 2, decidedEnd: 2 });
    expect([machine.replica.phase.kind, machine.replica.log.decidedEnd]).to.deep.equal(['leading', 0]);
  });
});
