import { expect } from 'chai';
import { AcceptedLog, emptyLog } from '../../../src/engines/omnipaxos/accepted-log.js';
import { KnownVotes } from '../../../src/engines/omnipaxos/known-votes.js';
import { replicaId } from '../../../src/replicated-log/ids.js';

describe('KnownVotes', () => {
  it('names no end of a damaged log until its repair is durable', () => {
    const ballot = { round: 1, replica: replicaId(1) };
    const votes = new KnownVotes(new AcceptedLog({ ...emptyLog, accepted: ballot, isIntact: false }));
    votes.onReport(3);
    expect([votes.durableEnd(ballot), votes.chosenEnd(ballot)]).to.deep.equal([undefined, 0]);
    votes.onOwnVote({ ballot, acceptedEnd: 5 });
    expect([votes.durableEnd(ballot), votes.chosenEnd(ballot)]).to.deep.equal([5, 3]);
  });
});
