import type { Ballot as BallotMessage } from '../../../gen/synod/log/v1/ballot.js';
import type {
  AcceptDecide as AcceptDecideMessage,
  AcceptSync as AcceptSyncMessage,
  Confirm as ConfirmMessage,
  Confirmed as ConfirmedMessage,
  ExchangeRequest,
  HeartbeatRequest as HeartbeatRequestMessage,
  Message as WireMessage,
  Prepare as PrepareMessage,
  ProbeReply as ProbeReplyMessage,
  Promise as PromiseMessage,
} from '../../../gen/synod/omnipaxos/v1/omnipaxos.js';
import type { Ballot } from '../../replicated-log/ballot.js';
import { checkBatchSize } from '../../replicated-log/batch-check.js';
import type { Header } from '../../replicated-log/header.js';
import { replicaId } from '../../replicated-log/ids.js';
import {
  ballotFromWire,
  ballotToWire,
  bytesToWire,
  decodeBatch,
  headerFromWire,
  headerToWire,
  plausible,
} from '../../replicated-log/wire.js';
import type { Codec } from '../../rpc/peer-method.js';
import { errorMessage } from '../../runtime/errors.js';
import { qualities } from './judge/rules.js';
import type {
  Confirm,
  Confirmed,
  HeartbeatRequest,
  Message,
  Prepare,
  ProbeReply,
  Promised,
  Submit,
} from './messages.js';

type WireKind = NonNullable<WireMessage['kind']>;

const optionalBallotToWire = (ballot: Ballot | undefined) => ballot && ballotToWire(ballot);

const ballotsToWire = ({ ballot, accepted }: Prepare | Promised) => ({
  ballot: ballotToWire(ballot),
  accepted: optionalBallotToWire(accepted),
});

const entriesToWire = ({ ballot, values }: { ballot: Ballot; values: readonly Uint8Array[] }) => ({
  ballot: ballotToWire(ballot),
  values: values.map(bytesToWire),
});

const probeReplyToWire = ({
  number,
  hearsLeader,
  quality = 'steady',
  report,
  padding,
}: ProbeReply): ProbeReplyMessage => ({
  number,
  hearsLeader,
  linkQuality: qualities.indexOf(quality),
  slowIds: [...report.slow],
  promptIds: [...report.prompt],
  isStalling: report.cause !== 'network',
  isBusy: report.cause === 'load',
  padding: bytesToWire(padding ?? new Uint8Array()),
});

function kindToWire(message: Message): WireKind {
  switch (message.kind) {
    case 'heartbeat-request':
      return { $case: 'heartbeatRequest', value: { round: message.round, sent: message.sent } };
    case 'heartbeat':
      return {
        $case: 'heartbeat',
        value: { ...message, ballot: optionalBallotToWire(message.ballot) },
      };
    case 'probe':
      return {
        $case: 'probe',
        value: { number: message.number, padding: bytesToWire(message.padding ?? new Uint8Array()) },
      };
    case 'probe-reply':
      return { $case: 'probeReply', value: probeReplyToWire(message) };
    case 'prepare':
      return { $case: 'prepare', value: { ...message, ...ballotsToWire(message) } };
    case 'promise':
      return {
        $case: 'promise',
        value: {
          ...message,
          ...entriesToWire(message),
          ...ballotsToWire(message),
          counted: message.isIntact,
        },
      };
    case 'accept-sync':
      return { $case: 'acceptSync', value: { ...message, ...entriesToWire(message) } };
    case 'page-received':
      return { $case: 'pageReceived', value: { ...message, ballot: ballotToWire(message.ballot) } };
    case 'accept-decide': {
      const { sync, counter, first, decidedEnd, votedEnd } = message;
      const { ballot, values } = entriesToWire(message);
      return { $case: 'acceptDecide', value: { ballot, sync, counter, first, values, decidedEnd, votedEnd } };
    }
    case 'accepted':
      return {
        $case: 'accepted',
        value: { acceptedEnd: message.acceptedEnd, ballot: ballotToWire(message.ballot) },
      };
    case 'not-accepted':
      return { $case: 'notAccepted', value: { promised: ballotToWire(message.promised) } };
    case 'prepare-request':
      return { $case: 'prepareRequest', value: { promised: optionalBallotToWire(message.promised) } };
    case 'compacted':
      return { $case: 'behind', value: { ...message, ballot: ballotToWire(message.ballot) } };
    case 'confirm':
      return {
        $case: 'confirm',
        value: { asksVote: false, ...message, ballot: ballotToWire(message.ballot) },
      };
    case 'confirmed':
      return { $case: 'confirmed', value: { ...message, ballot: ballotToWire(message.ballot) } };
    case 'submit':
      return { $case: 'submit', value: { batch: bytesToWire(message.value) } };
    case 'submitted':
      return { $case: 'submitted', value: { ...message, ballot: ballotToWire(message.ballot) } };
    case 'read-index-request':
      return {
        $case: 'readIndexRequest',
        value: { number: message.number, promised: optionalBallotToWire(message.promised) },
      };
    case 'read-index':
      return { $case: 'readIndex', value: message };
  }
}

const optionalBallotFromWire = (ballot: BallotMessage | undefined) => ballot && ballotFromWire(ballot);

const heartbeatRequestFromWire = ({ round, sent }: HeartbeatRequestMessage): HeartbeatRequest => ({
  kind: 'heartbeat-request',
  round: plausible('round', round),
  sent: sent && { sync: plausible('sync', sent.sync), counter: plausible('counter', sent.counter) },
});

/** Fields common to Prepare and Promise. */
const stateFromWire = (message: PrepareMessage | PromiseMessage) => ({
  ballot: ballotFromWire(message.ballot),
  sync: plausible('sync', message.sync),
  accepted: optionalBallotFromWire(message.accepted),
  acceptedEnd: plausible('accepted end', message.acceptedEnd),
  decidedEnd: plausible('decided end', message.decidedEnd),
});

/** Fields common to AcceptSync and AcceptDecide. */
const entriesFromWire = (message: AcceptSyncMessage | AcceptDecideMessage) => ({
  ballot: ballotFromWire(message.ballot),
  sync: plausible('sync', message.sync),
  first: plausible('first slot', message.first),
  values: message.values,
  decidedEnd: plausible('decided end', message.decidedEnd),
});

const promiseFromWire = (message: PromiseMessage): Promised => ({
  kind: 'promise',
  ...stateFromWire(message),
  floor: plausible('floor', message.floor),
  isIntact: message.counted,
  page: plausible('page', message.page),
  first: plausible('first slot', message.first),
  values: message.values,
  last: message.last,
});

const confirmFromWire = ({ ballot, number, asksVote }: ConfirmMessage): Confirm => ({
  kind: 'confirm',
  number: plausible('number', number),
  ballot: ballotFromWire(ballot),
  ...(asksVote && { asksVote }),
});

const confirmedFromWire = ({ ballot, number, durableEnd }: ConfirmedMessage): Confirmed => ({
  kind: 'confirmed',
  number: plausible('number', number),
  ballot: ballotFromWire(ballot),
  ...(durableEnd !== undefined && { durableEnd: plausible('durable end', durableEnd) }),
});

const paddingFromWire = ({ padding }: { padding: Uint8Array }) => (padding.length > 0 ? { padding } : {});

function probeReplyFromWire(message: ProbeReplyMessage): ProbeReply {
  const stallCause = message.isBusy ? 'load' : 'cpu';
  return {
    kind: 'probe-reply',
    number: plausible('number', message.number),
    hearsLeader: message.hearsLeader,
    quality: qualities[plausible('link quality', message.linkQuality)] ?? 'lossy',
    ...paddingFromWire(message),
    report: {
      slow: message.slowIds.map(replicaId),
      prompt: message.promptIds.map(replicaId),
      cause: message.isStalling ? stallCause : 'network',
    },
  };
}

/** @throws Error unless the value is a batch of the sender */
export function submitFromWire(value: Uint8Array, { from, incarnation }: Header): Submit {
  const batch = decodeBatch(value);
  if (batch.origin !== from || batch.incarnation !== incarnation) {
    throw new Error(
      `batch ${batch.number} comes from replica ${batch.origin}, incarnation ${batch.incarnation}`,
    );
  }
  checkBatchSize(batch);
  return { kind: 'submit', number: batch.number, value };
}

function kindFromWire({ $case, value }: WireKind, header: Header): Message {
  switch ($case) {
    case 'heartbeatRequest':
      return heartbeatRequestFromWire(value);
    case 'heartbeat': {
      const { candidate, led } = value;
      const ballot = optionalBallotFromWire(value.ballot);
      return { kind: 'heartbeat', round: plausible('round', value.round), ballot, candidate, led };
    }
    case 'probe':
      return { kind: 'probe', number: plausible('number', value.number), ...paddingFromWire(value) };
    case 'probeReply':
      return probeReplyFromWire(value);
    case 'prepare':
      return { kind: 'prepare', ...stateFromWire(value) };
    case 'promise':
      return promiseFromWire(value);
    case 'acceptSync': {
      const page = plausible('page', value.page);
      return { kind: 'accept-sync', ...entriesFromWire(value), page, last: value.last };
    }
    case 'pageReceived': {
      const [sync, page] = [plausible('sync', value.sync), plausible('page', value.page)];
      return { kind: 'page-received', ballot: ballotFromWire(value.ballot), sync, page };
    }
    case 'acceptDecide': {
      const counter = plausible('counter', value.counter);
      const { ballot, sync, first, values, decidedEnd } = entriesFromWire(value);
      const vote = value.votedEnd !== undefined && { votedEnd: plausible('voted end', value.votedEnd) };
      return { kind: 'accept-decide', ballot, sync, counter, first, values, decidedEnd, ...vote };
    }
    case 'accepted': {
      const acceptedEnd = plausible('accepted end', value.acceptedEnd);
      return { kind: 'accepted', ballot: ballotFromWire(value.ballot), acceptedEnd };
    }
    case 'notAccepted':
      return { kind: 'not-accepted', promised: ballotFromWire(value.promised) };
    case 'prepareRequest':
      return { kind: 'prepare-request', promised: optionalBallotFromWire(value.promised) };
    case 'behind': {
      const floor = plausible('floor', value.floor);
      return { kind: 'compacted', ballot: ballotFromWire(value.ballot), floor };
    }
    case 'confirm':
      return confirmFromWire(value);
    case 'confirmed':
      return confirmedFromWire(value);
    case 'submit':
      return submitFromWire(value.batch, header);
    case 'submitted':
      return { kind: 'submitted', ballot: ballotFromWire(value.ballot), number: value.number };
    case 'readIndexRequest':
      return {
        kind: 'read-index-request',
        number: value.number,
        promised: optionalBallotFromWire(value.promised),
      };
    case 'readIndex':
      return { kind: 'read-index', number: value.number, end: plausible('end', value.end) };
  }
}

function messageFromWire({ kind }: WireMessage, header: Header): Message {
  if (kind === undefined) throw new Error('unknown message kind');
  try {
    return kindFromWire(kind, header);
  } catch (cause) {
    throw new Error(`${kind.$case}: ${errorMessage(cause)}`, { cause });
  }
}

/**
 * Codec for both directions of Exchange. Decoding throws an Error that names the invalid field. Values are not copied.
 */
export const exchangeCodec: Codec<readonly Message[], ExchangeRequest> = {
  write: ({ header, body }) => ({
    header: headerToWire(header),
    messages: body.map((message) => ({ kind: kindToWire(message) })),
  }),
  read: (message) => {
    const header = headerFromWire(message.header);
    return { header, body: message.messages.map((each) => messageFromWire(each, header)) };
  },
};
