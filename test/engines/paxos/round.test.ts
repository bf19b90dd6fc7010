import { expect } from 'chai';
import * as fc from 'fast-check';
import type { AcceptReply, PrepareReply, Refused, Vote } from '../../../src/engines/paxos/messages.js';
import { beginRound, onAcceptReply, onPrepareReply, type Round } from '../../../src/engines/paxos/round.js';
import { replicaId, type ReplicaId } from '../../../src/replicated-log/ids.js';
import { fixedEpochs } from '../../../src/replicated-log/membership.js';
import { ballotOf, ballots, highest, replicas, textOf, valueOf } from '../../support/paxos-values.js';

const ballot = ballotOf(9, 1);
const own = valueOf('own');
const majority = 3;
const epochOf = (...voters: number[]) => fixedEpochs(voters.map(replicaId)).current;
const five = epochOf(1, 2, 3, 4, 5);

const ids = fc.constantFrom(...replicas(5));
const values = fc.constantFrom('a', 'b', 'c').map(valueOf);
/** Every proposer sends a single value per ballot. */
const votes: fc.Arbitrary<Vote> = ballots.map((under) => ({
  ballot: under,
  value: valueOf(`value of ${under.round}.${under.replica}`),
}));
const refusals = fc.oneof(
  ballots.map((highestPromised) => ({ kind: 'reject' as const, highestPromised })),
  values.map((value) => ({ kind: 'decided' as const, value })),
  fc.nat(9).map((floor) => ({ kind: 'compacted' as const, floor })),
);
const noAnswers = fc.constantFrom(
  { kind: 'refused' as const, reason: 'no-space' as const },
  { kind: 'refused' as const, reason: 'not-voting' as const },
);
const promises = fc
  .option(votes, { nil: undefined })
  .map((vote): PrepareReply => ({ kind: 'promise', vote }));
const mostly = <Reply>(often: fc.Arbitrary<Reply>, rarely: fc.Arbitrary<Reply>) =>
  fc.array(
    fc.tuple(
      ids,
      fc.oneof<fc.MaybeWeightedArbitrary<Reply | Refused>[]>(
        { weight: 12, arbitrary: often },
        { weight: 1, arbitrary: rarely },
        { weight: 3, arbitrary: noAnswers },
      ),
    ),
    { maxLength: 12 },
  );
const prepareReplies = mostly<PrepareReply>(promises, refusals);
const acceptReplies = mostly<AcceptReply>(fc.constant({ kind: 'accept-ok' }), refusals);

const end = (
  from: ReplicaId,
  reply: Exclude<PrepareReply | AcceptReply, { kind: 'promise' | 'accept-ok' | 'refused' }>,
): Round => {
  switch (reply.kind) {
    case 'reject':
      return { phase: 'lost', highestPromised: reply.highestPromised };
    case 'decided':
      return { phase: 'learned', value: reply.value };
    case 'compacted':
      return { phase: 'compacted', from, floor: reply.floor };
  }
};

const voteIn = (reply: PrepareReply): Vote[] =>
  reply.kind === 'promise' && reply.vote !== undefined ? [reply.vote] : [];

/** Reference model: evaluates each prefix of the replies and stops at the first that ends the phase. */
const naivePrepare = (all: readonly (readonly [ReplicaId, PrepareReply])[]): Round => {
  const replies = all.filter(([, { kind }]) => kind !== 'refused');
  for (let length = 1; length <= replies.length; length += 1) {
    const [from, last] = replies[length - 1]!;
    if (last.kind === 'refused') continue;
    if (last.kind !== 'promise') return end(from, last);
    const prefix = replies.slice(0, length);
    if (new Set(prefix.map(([from]) => from)).size < majority) continue;
    const cast = prefix.flatMap(([, reply]) => voteIn(reply));
    return { phase: 'accepting', ballot, value: highest(cast)?.value ?? own, accepted: new Set() };
  }
  const cast = replies.flatMap(([, reply]) => voteIn(reply));
  return {
    phase: 'preparing',
    ballot,
    promised: new Set(replies.map(([from]) => from)),
    best: highest(cast),
  };
};

const naiveAccept = (all: readonly (readonly [ReplicaId, AcceptReply])[]): Round => {
  const replies = all.filter(([, { kind }]) => kind !== 'refused');
  for (let length = 1; length <= replies.length; length += 1) {
    const [from, last] = replies[length - 1]!;
    if (last.kind === 'refused') continue;
    if (last.kind !== 'accept-ok') return end(from, last);
    const voters = new Set(replies.slice(0, length).map(([from]) => from));
    if (voters.size >= majority) return { phase: 'chosen', value: own };
  }
  return { phase: 'accepting', ballot, value: own, accepted: new Set(replies.map(([from]) => from)) };
};

const accepting = (): Round => ({ phase: 'accepting', ballot, value: own, accepted: new Set() });

describe('a Paxos round', () => {
  it('collects promises like a reference model', async () => {
    await fc.assert(
      fc.property(prepareReplies, (replies) => {
        const round = replies.reduce(
          (before, [from, reply]) => onPrepareReply(before, five, from, reply, own),
          beginRound(ballot),
        );
        expect(round).to.deep.equal(naivePrepare(replies));
      }),
      { numRuns: 1000 },
    );
  });

  it('collects votes like a reference model', async () => {
    await fc.assert(
      fc.property(acceptReplies, (replies) => {
        const round = replies.reduce(
          (before, [from, reply]) => onAcceptReply(before, five, from, reply),
          accepting(),
        );
        expect(round).to.deep.equal(naiveAccept(replies));
      }),
      { numRuns: 1000 },
    );
  });

  it('counts each acceptor once', () => {
    const two = replicaId(2);
    let round = beginRound(ballot);
    for (let count = 0; count < 5; count += 1) {
      round = onPrepareReply(round, epochOf(1, 2, 3), two, { kind: 'promise', vote: undefined }, own);
    }
    expect(round.phase).to.equal('preparing');
    let votesOfOne = accepting();
    for (let count = 0; count < 5; count += 1) {
      votesOfOne = onAcceptReply(votesOfOne, epochOf(1, 2, 3), two, { kind: 'accept-ok' });
    }
    expect(votesOfOne.phase).to.equal('accepting');
  });

  it('counts only the voters of the slot', () => {
    const [one, two, three] = replicas(3);
    const epoch = epochOf(1, 2, 4);
    let round = beginRound(ballot);
    for (const from of [one!, three!])
      round = onPrepareReply(round, epoch, from, { kind: 'promise', vote: undefined }, own);
    expect(round.phase).to.equal('preparing');
    expect(onPrepareReply(round, epoch, two!, { kind: 'promise', vote: undefined }, own).phase).to.equal(
      'accepting',
    );
    let votes = accepting();
    for (const from of [one!, three!]) votes = onAcceptReply(votes, epoch, from, { kind: 'accept-ok' });
    expect(votes.phase).to.equal('accepting');
    expect(onAcceptReply(votes, epoch, two!, { kind: 'accept-ok' }).phase).to.equal('chosen');
  });

  it('takes the value of the highest vote, not of the last or the most frequent', () => {
    const [one, two, three] = replicas(3);
    const low: Vote = { ballot: ballotOf(1, 1), value: valueOf('low') };
    const high: Vote = { ballot: ballotOf(2, 1), value: valueOf('high') };
    let round = beginRound(ballot);
    round = onPrepareReply(round, five, one!, { kind: 'promise', vote: low }, own);
    round = onPrepareReply(round, five, two!, { kind: 'promise', vote: high }, own);
    round = onPrepareReply(round, five, three!, { kind: 'promise', vote: low }, own);
    expect(round.phase === 'accepting' && textOf(round.value)).to.equal('high');
  });

  it('ignores replies of the other phase', () => {
    const preparing = beginRound(ballot);
    const two = replicaId(2);
    expect(onAcceptReply(preparing, epochOf(2), two, { kind: 'accept-ok' })).to.equal(preparing);
    const voting = accepting();
    expect(onPrepareReply(voting, epochOf(2), two, { kind: 'promise', vote: undefined }, own)).to.equal(
      voting,
    );
    const chosen: Round = { phase: 'chosen', value: own };
    const late = { kind: 'reject', highestPromised: ballotOf(99, 2) } as const;
    expect(onAcceptReply(chosen, epochOf(2), two, late)).to.equal(chosen);
    expect(onPrepareReply(chosen, epochOf(2), two, late, own)).to.equal(chosen);
  });
});
