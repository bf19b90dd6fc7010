import { expect } from 'chai';
import {
  epochOfBallot,
  formatBallot,
  roundBeforeEpoch,
  type Ballot,
} from '../../../src/replicated-log/ballot.js';
import { replicaId } from '../../../src/replicated-log/ids.js';
import type { Epoch, Epochs } from '../../../src/replicated-log/membership.js';
import { ballotOf } from '../../support/paxos-values.js';
import { OmnipaxosMachine, prepareOf } from './omnipaxos-machine.js';

const epochOf = (number: number, firstSlot: number, ...voters: number[]): Epoch => ({
  number,
  firstSlot,
  voters: voters.map(replicaId),
});

/** The voters 1, 2 and 3 decide the slots 0 and 1, and 1, 2 and 4 the others. */
const epochsOf = (first = epochOf(0, 0, 1, 2, 3), second = epochOf(1, 2, 1, 2, 4)): Epochs => ({
  current: first,
  at: (slot) => (slot < second.firstSlot ? first : second),
});

describe('the epochs of an OmniPaxos replica', () => {
  const members = [1, 2, 3, 4];

  /** A leader with two entries, which replica 2 has accepted: the last slots of its epoch. */
  function atTheEnd(epochs = epochsOf()): { readonly machine: OmnipaxosMachine; readonly ballot: Ballot } {
    const machine = new OmnipaxosMachine({ members, epochs });
    const ballot = machine.elect();
    machine.propose('a', 'b');
    machine.discard().receive(2, { kind: 'accepted', ballot, acceptedEnd: 2 });
    return { machine, ballot };
  }

  it('end the ballot of a leader with the last slot that its voters decide', () => {
    const { machine, ballot } = atTheEnd();
    expect(machine.replica.log.decidedEnd).to.equal(2);
    expect(machine.replica.isInEpoch(machine.replica.log.acceptedEnd)).to.equal(false);
    machine.perform((core) => core.enterEpoch());
    expect(machine.replica.epoch.number).to.equal(1);
    for (const peer of [2, 3, 4]) {
      const [decided, prepare] = machine.sent(peer);
      expect(decided, 'the followers learn first that the epoch is over').to.deep.include({
        kind: 'accept-decide',
        ballot,
        decidedEnd: 2,
      });
      expect(prepare).to.deep.include({ kind: 'prepare', ballot: ballotOf(roundBeforeEpoch(1) + 1, 1) });
    }
  });

  it('count no votes of learners and of former voters', () => {
    const machine = new OmnipaxosMachine({ members, epochs: epochsOf() });
    const ballot = machine.elect({}, 2, 4);
    machine.propose('a');
    machine.receive(4, { kind: 'accepted', ballot, acceptedEnd: 1 });
    expect(machine.replica.log.decidedEnd).to.equal(0);
    machine.receive(2, { kind: 'accepted', ballot, acceptedEnd: 1 });
    expect(machine.replica.log.decidedEnd).to.equal(1);
  });

  it('begin with the first voter if the leader is none', () => {
    const { machine } = atTheEnd(epochsOf(undefined, epochOf(1, 2, 2, 3, 4)));
    machine.perform((core) => core.enterEpoch());
    expect(machine.sent(undefined, 'prepare')).to.deep.equal([]);
    machine.round({ 2: {}, 3: {}, 4: {} });
    machine.round({ 2: {}, 3: {}, 4: {} });
    expect(machine.sent(undefined, 'prepare'), 'also later').to.deep.equal([]);
  });

  it('begin for a replica only when it has everything before', () => {
    const machine = new OmnipaxosMachine({ me: 2, members, epochs: epochsOf() });
    machine.connect(1);
    const next = ballotOf(roundBeforeEpoch(1) + 1, 1);
    machine.discard().receive(1, prepareOf(next, 1, { acceptedEnd: 5, decidedEnd: 5 }));
    expect(machine.replica.log.promised).to.equal(undefined);
    expect(machine.events, 'the last decision may be on its way').to.deep.equal([]);
    machine.perform((core) => core.installSnapshot(4));
    machine.perform((core) => core.enterEpoch());
    machine.receive(1, prepareOf(next, 2, { acceptedEnd: 5, decidedEnd: 5 }));
    expect(machine.replica.log.promised).to.deep.equal(next);
    expect(machine.records, 'a restart does not go back').to.deep.include({ kind: 'decided', decidedEnd: 5 });
  });

  it('refuse the ballots of an epoch that is over', () => {
    const machine = new OmnipaxosMachine({ me: 2, members, epochs: epochsOf() });
    const [old, next] = [ballotOf(1, 1), ballotOf(roundBeforeEpoch(1) + 1, 4)];
    machine.follow(old, ['a', 'b'], 2);
    machine.perform((core) => core.enterEpoch());
    machine.connect(4).receive(4, prepareOf(next, 1, { acceptedEnd: 2, decidedEnd: 2 }));
    machine.discard().receive(1, { kind: 'confirm', ballot: old, number: 7 });
    expect(machine.sent(1)).to.deep.equal([{ kind: 'not-accepted', promised: next }]);
  });

  it('are ordered like their ballots', () => {
    expect(formatBallot(ballotOf(roundBeforeEpoch(1) + 7, 2))).to.equal('1/7.2');
    expect(
      [1, 2 ** 32 - 1, roundBeforeEpoch(1) + 1, roundBeforeEpoch(7)].map((round) =>
        epochOfBallot(ballotOf(round, 1)),
      ),
    ).to.deep.equal([0, 0, 1, 7]);
  });
});
