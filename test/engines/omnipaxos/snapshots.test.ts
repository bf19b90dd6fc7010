import { expect } from 'chai';
import { ballotOf } from '../../support/paxos-values.js';
import { acceptSyncOf, OmnipaxosMachine, prepareOf, promiseTo } from './omnipaxos-machine.js';

describe('a snapshot with the decisions of a later leader', () => {
  it('does not decide the entries that a deposed leader has sent to its followers', () => {
    const machine = new OmnipaxosMachine({ members: [1, 2, 3, 4, 5] });
    machine.elect();
    machine.propose('never', 'chosen');
    machine.discard().perform((core) => core.installSnapshot(1));
    machine.perform((core) => core.sendThrough(core.log.decidedEnd));
    expect(machine.sent(undefined, 'accept-decide')).to.deep.equal([]);
  });

  it('lets that leader claim a new ballot if its successor is gone', () => {
    const machine = new OmnipaxosMachine();
    const { round } = machine.elect();
    machine.discard().perform((core) => core.installSnapshot(1));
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

  const installed = { accepted: undefined, floor: 5, decidedEnd: 5, acceptedEnd: 5, first: 5 };

  it('does not make a deposed leader synchronize slots beyond its own log', () => {
    const machine = new OmnipaxosMachine({ members: [1, 2, 3, 4, 5] });
    machine.elect({}, 2, 3);
    machine.propose('never chosen');
    machine.connect(4).receive(4, promiseTo(machine.sent(4, 'prepare')[0]!, installed));
    expect(machine.sent(4, 'accept-sync').map(({ first }) => first)).to.deep.equal([1]);
  });

  it('is not acknowledged to a deposed leader as a part of its log', () => {
    const machine = new OmnipaxosMachine({ members: [1, 2, 3, 4, 5] });
    const deposed = ballotOf(1, 2);
    machine.perform((core) => core.installSnapshot(4));
    machine.connect(2).receive(2, prepareOf(deposed, 1, { acceptedEnd: 1 }));
    machine.receive(2, acceptSyncOf(deposed, 1, 1, []));
    expect(machine.sent(2, 'accepted').map(({ acceptedEnd }) => acceptedEnd)).to.deep.equal([1]);
  });

  it('is no contradiction to the earlier promises of other replicas', () => {
    const machine = new OmnipaxosMachine({ members: [1, 2, 3, 4, 5] });
    machine.follow(ballotOf(1, 5), ['never chosen']).disconnect(5);
    machine.connect(2, 3).round({ 2: {}, 3: {} });
    machine.receive(2, promiseTo(machine.sent(2, 'prepare')[0]!));
    machine.receive(3, promiseTo(machine.sent(3, 'prepare')[0]!, installed));
    expect(machine.replica.phase.kind).to.equal('preparing');
    expect(machine.events.map(({ kind }) => kind)).not.to.include('contradiction');
  });
});
