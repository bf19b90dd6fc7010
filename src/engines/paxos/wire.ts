import type {
  AcceptRequest,
  AcceptResponse,
  DecideRequest,
  DecideResponse,
  InstanceBallot,
  LearnRequest,
  LearnResponse,
  PrepareRequest,
  PrepareResponse,
  ReachRequest,
  ReachResponse,
  SubmitRequest,
  SubmitResponse,
} from '../../../gen/synod/paxos/v1/paxos.js';
import type { Ballot } from '../../replicated-log/ballot.js';
import type { Slot } from '../../replicated-log/ids.js';
import { limits } from '../../replicated-log/limits.js';
import {
  ballotFromWire,
  ballotToWire,
  bytesToWire,
  headerFromWire,
  headerToWire,
  optionalSlot,
  plausible,
} from '../../replicated-log/wire.js';
import type { Codec } from '../../rpc/peer-method.js';
import { ownerBallot, skipBallot } from './first-round.js';
import type {
  Accept,
  AcceptReply,
  Compacted,
  Decide,
  Decided,
  DecideReply,
  Learn,
  LearnReply,
  Prepare,
  PrepareReply,
  ReachReply,
  Refused,
  Reject,
  Submit,
  SubmitReply,
} from './messages.js';

const instanceBallotToWire = ({ slot, ballot }: Prepare): InstanceBallot => ({
  slot,
  ballot: ballotToWire(ballot),
});

/** Votes can also have a ballot of round 0, which no Prepare has (R33). */
const voteBallotFromWire = (message: InstanceBallot['ballot']): Ballot =>
  [skipBallot, ownerBallot].find(
    ({ round, replica }) => round === message?.round && replica === message.replicaId,
  ) ?? ballotFromWire(message);

const instanceBallotFromWire = (
  { slot, ballot }: Pick<InstanceBallot, 'slot' | 'ballot'>,
  readBallot = ballotFromWire,
): Prepare => ({ slot: plausible('slot', slot), ballot: readBallot(ballot) });

function skipsFromWire(slots: readonly number[]): Slot[] {
  if (slots.length > limits.leadSlots) throw new Error(`the message has ${slots.length} skips`);
  return slots.map((slot) => plausible('slot', slot));
}

const compactedToWire = ({ floor }: Compacted) => ({ $case: 'behind', value: { floor } }) as const;

const compactedFromWire = ({ floor }: { readonly floor: number }): Compacted => ({
  kind: 'compacted',
  floor: plausible('floor', floor),
});

const refusedToWire = ({ reason }: Refused) =>
  ({ $case: 'refused', value: { reason: reason === 'no-space' ? 'NO_SPACE' : 'NOT_VOTING' } }) as const;

function refusedFromWire(reason: string): Refused {
  switch (reason) {
    case 'NO_SPACE':
      return { kind: 'refused', reason: 'no-space' };
    case 'NOT_VOTING':
      return { kind: 'refused', reason: 'not-voting' };
    default:
      throw new Error(`unknown refusal reason "${reason}"`);
  }
}

/** Results common to Prepare and Accept. */
const outcomeToWire = (reply: Reject | Decided | Compacted | Refused) => {
  switch (reply.kind) {
    case 'reject':
      return { $case: 'reject', value: { highestPromised: ballotToWire(reply.highestPromised) } } as const;
    case 'decided':
      return { $case: 'decided', value: { value: bytesToWire(reply.value) } } as const;
    case 'compacted':
      return compactedToWire(reply);
    case 'refused':
      return refusedToWire(reply);
  }
};

type OutcomeMessage = Exclude<NonNullable<PrepareResponse['result']>, { readonly $case: 'promise' }>;

const outcomeFromWire = (result: OutcomeMessage | undefined): Reject | Decided | Compacted | Refused => {
  switch (result?.$case) {
    case 'reject':
      return { kind: 'reject', highestPromised: ballotFromWire(result.value.highestPromised) };
    case 'decided':
      return { kind: 'decided', value: result.value.value };
    case 'behind':
      return compactedFromWire(result.value);
    case 'refused':
      return refusedFromWire(result.value.reason);
    case undefined:
      throw new Error('the message has no result');
  }
};

export const prepareCodec: Codec<Prepare, PrepareRequest> = {
  write: ({ header, body }) => ({
    header: headerToWire(header),
    slot: body.slot,
    ballot: ballotToWire(body.ballot),
  }),
  read: (message) => ({
    header: headerFromWire(message.header),
    body: instanceBallotFromWire(message),
  }),
};

export const acceptCodec: Codec<Accept, AcceptRequest> = {
  write: ({ header, body }) => ({
    header: headerToWire(header),
    slot: body.slot,
    ballot: ballotToWire(body.ballot),
    value: bytesToWire(body.value),
    prepare: body.prepare && instanceBallotToWire(body.prepare),
    chosen: body.chosen?.map(instanceBallotToWire) ?? [],
    skips: [...(body.skips ?? [])],
  }),
  read: (message) => ({
    header: headerFromWire(message.header),
    body: {
      ...instanceBallotFromWire(message, voteBallotFromWire),
      value: message.value,
      ...(message.prepare && { prepare: instanceBallotFromWire(message.prepare) }),
      ...(message.chosen.length > 0 && {
        chosen: message.chosen.map((each) => instanceBallotFromWire(each, voteBallotFromWire)),
      }),
      ...(message.skips.length > 0 && { skips: skipsFromWire(message.skips) }),
    },
  }),
};

export const decideCodec: Codec<Decide, DecideRequest> = {
  write: ({ header, body }) => ({
    header: headerToWire(header),
    slot: body.slot,
    value: bytesToWire(body.value),
    skipped: [...(body.skipped ?? [])],
  }),
  read: (message) => ({
    header: headerFromWire(message.header),
    body: {
      slot: plausible('slot', message.slot),
      value: message.value,
      ...(message.skipped.length > 0 && { skipped: skipsFromWire(message.skipped) }),
    },
  }),
};

export const learnCodec: Codec<Learn, LearnRequest> = {
  write: ({ header, body }) => ({ header: headerToWire(header), ...body }),
  read: (message) => ({
    header: headerFromWire(message.header),
    body: {
      firstSlot: plausible('slot', message.firstSlot),
      lastSlot: plausible('slot', message.lastSlot),
    },
  }),
};

const prepareResult = (reply: PrepareReply): PrepareResponse['result'] => {
  if (reply.kind !== 'promise') return outcomeToWire(reply);
  const vote = reply.vote && {
    ballot: ballotToWire(reply.vote.ballot),
    value: bytesToWire(reply.vote.value),
  };
  return { $case: 'promise', value: { vote } };
};

const prepareReply = ({ result }: PrepareResponse): PrepareReply => {
  if (result?.$case !== 'promise') return outcomeFromWire(result);
  const { vote } = result.value;
  return { kind: 'promise', vote: vote && { ballot: voteBallotFromWire(vote.ballot), value: vote.value } };
};

const acceptResult = (reply: AcceptReply): AcceptResponse['result'] =>
  reply.kind === 'accept-ok' ? { $case: 'acceptOk', value: {} } : outcomeToWire(reply);

const acceptReply = ({ result, prepared, skipped, yielded }: AcceptResponse): AcceptReply => ({
  ...(result?.$case === 'acceptOk' ? { kind: 'accept-ok' } : outcomeFromWire(result)),
  ...(prepared && { prepared: prepareReply(prepared) }),
  ...(skipped.length > 0 && { skipped: skipsFromWire(skipped) }),
  ...(yielded.length > 0 && { yielded: skipsFromWire(yielded) }),
});

export const prepareReplyCodec: Codec<PrepareReply, PrepareResponse> = {
  write: ({ header, body }) => ({ header: headerToWire(header), result: prepareResult(body) }),
  read: (message) => ({ header: headerFromWire(message.header), body: prepareReply(message) }),
};

export const acceptReplyCodec: Codec<AcceptReply, AcceptResponse> = {
  write: ({ header, body }) => ({
    header: headerToWire(header),
    result: acceptResult(body),
    prepared: body.prepared && { header: undefined, result: prepareResult(body.prepared) },
    skipped: [...(body.skipped ?? [])],
    yielded: [...(body.yielded ?? [])],
  }),
  read: (message) => ({ header: headerFromWire(message.header), body: acceptReply(message) }),
};

const decideResult = (reply: DecideReply): DecideResponse['result'] =>
  reply.kind === 'decide-ok' ? { $case: 'decideOk', value: {} } : compactedToWire(reply);

const decideReply = ({ result }: DecideResponse): DecideReply => {
  switch (result?.$case) {
    case 'decideOk':
      return { kind: 'decide-ok' };
    case 'behind':
      return compactedFromWire(result.value);
    case undefined:
      throw new Error('the message has no result');
  }
};

export const decideReplyCodec: Codec<DecideReply, DecideResponse> = {
  write: ({ header, body }) => ({ header: headerToWire(header), result: decideResult(body) }),
  read: (message) => ({ header: headerFromWire(message.header), body: decideReply(message) }),
};

export const learnReplyCodec: Codec<LearnReply, LearnResponse> = {
  write: ({ header, body }) => ({
    header: headerToWire(header),
    decided: body.decided.map(({ slot, value }) => ({ slot, value: bytesToWire(value) })),
    behind: body.compacted && { floor: body.compacted.floor },
  }),
  read: (message) => ({
    header: headerFromWire(message.header),
    body: {
      decided: message.decided.map(({ slot, value }) => ({ slot, value })),
      compacted: message.behind && compactedFromWire(message.behind),
    },
  }),
};

export const reachCodec: Codec<undefined, ReachRequest> = {
  write: ({ header }) => ({ header: headerToWire(header) }),
  read: (message) => ({ header: headerFromWire(message.header), body: undefined }),
};

export const reachReplyCodec: Codec<ReachReply, ReachResponse> = {
  write: ({ header, body }) => ({ header: headerToWire(header), reach: body.highestAccepted }),
  read: ({ header, reach }) => ({
    header: headerFromWire(header),
    body: { highestAccepted: optionalSlot('slot', reach) },
  }),
};

export const submitCodec: Codec<Submit, SubmitRequest> = {
  write: ({ header, body }) => ({ header: headerToWire(header), value: bytesToWire(body.value) }),
  read: ({ header, value }) => ({ header: headerFromWire(header), body: { value } }),
};

export const submitReplyCodec: Codec<SubmitReply, SubmitResponse> = {
  write: ({ header, body }) => ({ header: headerToWire(header), slot: body.slot }),
  read: ({ header, slot }) => ({
    header: headerFromWire(header),
    body: { slot: optionalSlot('slot', slot) },
  }),
};
