import type { Ballot } from '../../replicated-log/ballot.js';
import { HeaderCodec } from '../../replicated-log/header-codec.js';
import type { Envelope, Header } from '../../replicated-log/header.js';
import { ballotFromWire, plausible } from '../../replicated-log/wire.js';
import type { FastCodec } from '../../rpc/peer-duplex.js';
import { Reader, tagsOf, Writer } from '../../runtime/protobuf.js';
import type { AcceptDecide, Confirm, Confirmed, HeartbeatRequest, Message } from './messages.js';
import { submitFromWire } from './wire.js';

const named = (...names: string[]): string[] => names.map((name) => `synod.omnipaxos.v1.${name}`);

const exchangeTags = tagsOf(named('ExchangeRequest', 'ExchangeResponse'), { header: 1, messages: 2 });
/** The messages under a stable leader. */
const kindTags = tagsOf(named('Message'), {
  'heartbeat-request': 1,
  heartbeat: 2,
  'accept-decide': 7,
  accepted: 8,
  confirm: 12,
  confirmed: 13,
  submit: 14,
  submitted: 15,
  'read-index-request': 16,
  'read-index': 17,
});
const ballotTags = tagsOf('synod.log.v1.Ballot', { round: 1, replicaId: 2 });
const probeTags = tagsOf(named('HeartbeatRequest'), { round: 1, sent: 2 });
const sentTags = tagsOf(named('NumberedMessage'), { sync: 1, counter: 2 });
const heartbeatTags = tagsOf(named('Heartbeat'), { round: 1, ballot: 2, candidate: 3, led: 4 });
const entriesTags = tagsOf(named('AcceptDecide'), {
  ballot: 1,
  sync: 2,
  counter: 3,
  first: 4,
  values: 5,
  decidedEnd: 6,
  votedEnd: 7,
});
const acceptedTags = tagsOf(named('Accepted'), { ballot: 1, acceptedEnd: 2 });
const submittedTags = tagsOf(named('Submitted'), { ballot: 1, number: 2 });
const confirmTags = tagsOf(named('Confirm'), { ballot: 1, number: 2, asksVote: 3 });
const confirmedTags = tagsOf(named('Confirmed'), { ballot: 1, number: 2, durableEnd: 3 });
const submitTags = tagsOf(named('Submit'), { batch: 1 });
const requestTags = tagsOf(named('ReadIndexRequest'), { number: 1, promised: 2 });
const indexTags = tagsOf(named('ReadIndex'), { number: 1, end: 2 });

type Frequent = Extract<Message, { readonly kind: keyof typeof kindTags }>;

const isFrequent = (message: Message): message is Frequent => message.kind in kindTags;

const writeBallot = (writer: Writer, tag: number, ballot: Ballot | undefined): Writer =>
  ballot === undefined
    ? writer
    : writer
        .begin(tag)
        .number(ballotTags.round, ballot.round)
        .number(ballotTags.replicaId, ballot.replica)
        .end();

function writeFields(writer: Writer, message: Frequent): Writer {
  switch (message.kind) {
    case 'accept-decide':
      writeBallot(writer, entriesTags.ballot, message.ballot).number(entriesTags.sync, message.sync);
      writer.number(entriesTags.counter, message.counter).number(entriesTags.first, message.first);
      for (const value of message.values) writer.bytes(entriesTags.values, value);
      writer.number(entriesTags.decidedEnd, message.decidedEnd);
      return writer.optionalNumber(entriesTags.votedEnd, message.votedEnd);
    case 'accepted':
      writeBallot(writer, acceptedTags.ballot, message.ballot);
      return writer.number(acceptedTags.acceptedEnd, message.acceptedEnd);
    case 'submit':
      return writer.bytes(submitTags.batch, message.value);
    case 'confirm':
      writeBallot(writer, confirmTags.ballot, message.ballot).number(confirmTags.number, message.number);
      return writer.number(confirmTags.asksVote, message.asksVote ? 1 : 0);
    case 'confirmed':
      writeBallot(writer, confirmedTags.ballot, message.ballot).number(confirmedTags.number, message.number);
      return writer.optionalNumber(confirmedTags.durableEnd, message.durableEnd);
    case 'submitted':
      return writeBallot(writer, submittedTags.ballot, message.ballot).number(
        submittedTags.number,
        message.number,
      );
    case 'read-index-request':
      return writeBallot(
        writer.number(requestTags.number, message.number),
        requestTags.promised,
        message.promised,
      );
    case 'read-index':
      return writer.number(indexTags.number, message.number).number(indexTags.end, message.end);
    case 'heartbeat':
      writeBallot(writer.number(heartbeatTags.round, message.round), heartbeatTags.ballot, message.ballot);
      writer.number(heartbeatTags.candidate, Number(message.candidate));
      return writer.number(heartbeatTags.led, Number(message.led));
    case 'heartbeat-request':
      writer.number(probeTags.round, message.round);
      if (message.sent === undefined) return writer;
      writer.begin(probeTags.sent).number(sentTags.sync, message.sent.sync);
      return writer.number(sentTags.counter, message.sent.counter).end();
  }
}

const encode = Writer.encoder(
  (writer, headers: HeaderCodec, header: Header, messages: readonly Frequent[]) => {
    headers.write(writer.begin(exchangeTags.header), header).end();
    for (const message of messages)
      writeFields(writer.begin(exchangeTags.messages).begin(kindTags[message.kind]), message).end().end();
  },
);

const readCount = (reader: Reader, tag: number): number => plausible('number', reader.number(tag));

const readBallot = (reader: Reader): Ballot =>
  ballotFromWire({ round: reader.number(ballotTags.round), replicaId: reader.number(ballotTags.replicaId) });

const readOptionalBallot = (reader: Reader, tag: number): Ballot | undefined =>
  reader.isNext(tag) ? reader.message(tag, readBallot) : undefined;

const readSent = (reader: Reader): HeartbeatRequest['sent'] => ({
  sync: readCount(reader, sentTags.sync),
  counter: readCount(reader, sentTags.counter),
});

function readValues(reader: Reader): Buffer[] {
  const values: Buffer[] = [];
  while (reader.isNext(entriesTags.values)) values.push(reader.bytes(entriesTags.values));
  return values;
}

const readAcceptDecide = (reader: Reader): AcceptDecide => ({
  kind: 'accept-decide',
  ballot: reader.message(entriesTags.ballot, readBallot),
  sync: readCount(reader, entriesTags.sync),
  counter: readCount(reader, entriesTags.counter),
  first: readCount(reader, entriesTags.first),
  values: readValues(reader),
  decidedEnd: readCount(reader, entriesTags.decidedEnd),
  ...(reader.isNext(entriesTags.votedEnd) && { votedEnd: readCount(reader, entriesTags.votedEnd) }),
});

const readConfirm = (reader: Reader): Confirm => ({
  kind: 'confirm',
  ballot: reader.message(confirmTags.ballot, readBallot),
  number: readCount(reader, confirmTags.number),
  ...(reader.number(confirmTags.asksVote) !== 0 && { asksVote: true }),
});

const readConfirmed = (reader: Reader): Confirmed => ({
  kind: 'confirmed',
  ballot: reader.message(confirmedTags.ballot, readBallot),
  number: readCount(reader, confirmedTags.number),
  ...(reader.isNext(confirmedTags.durableEnd) && { durableEnd: readCount(reader, confirmedTags.durableEnd) }),
});

/** @throws Error if the message is invalid or of another kind */
function readMessage(reader: Reader, header: Header): Frequent {
  const tag = reader.nextTag;
  reader.enterLast(tag);
  switch (tag) {
    case kindTags['accept-decide']:
      return readAcceptDecide(reader);
    case kindTags.accepted:
      return {
        kind: 'accepted',
        ballot: reader.message(acceptedTags.ballot, readBallot),
        acceptedEnd: readCount(reader, acceptedTags.acceptedEnd),
      };
    case kindTags.submit:
      return submitFromWire(reader.bytes(submitTags.batch), header);
    case kindTags.submitted:
      return {
        kind: 'submitted',
        ballot: reader.message(submittedTags.ballot, readBallot),
        number: reader.number(submittedTags.number),
      };
    case kindTags.confirm:
      return readConfirm(reader);
    case kindTags.confirmed:
      return readConfirmed(reader);
    case kindTags['read-index-request']:
      return {
        kind: 'read-index-request',
        number: reader.number(requestTags.number),
        promised: readOptionalBallot(reader, requestTags.promised),
      };
    case kindTags['read-index']:
      return {
        kind: 'read-index',
        number: reader.number(indexTags.number),
        end: readCount(reader, indexTags.end),
      };
    case kindTags.heartbeat:
      return {
        kind: 'heartbeat',
        round: readCount(reader, heartbeatTags.round),
        ballot: readOptionalBallot(reader, heartbeatTags.ballot),
        candidate: reader.number(heartbeatTags.candidate) !== 0,
        led: reader.number(heartbeatTags.led) !== 0,
      };
    case kindTags['heartbeat-request']:
      return {
        kind: 'heartbeat-request',
        round: readCount(reader, probeTags.round),
        sent: reader.isNext(probeTags.sent) ? reader.message(probeTags.sent, readSent) : undefined,
      };
    default:
      throw new RangeError(`message kind ${tag} is not frequent`);
  }
}

/** Encodes and decodes the frequent messages of one stream. `exchangeCodec` handles all others, and explains what is invalid. */
export class FrequentCodec implements FastCodec<readonly Message[]> {
  readonly #sent = new HeaderCodec();
  readonly #received = new HeaderCodec();

  encode({ header, body }: Envelope<readonly Message[]>): Buffer | undefined {
    return body.every(isFrequent) ? encode(this.#sent, header, body) : undefined;
  }

  decode(bytes: Buffer): Envelope<readonly Message[]> | undefined {
    const reader = new Reader(bytes);
    try {
      const header = reader.message(exchangeTags.header, this.#received.read);
      const body = reader.list(exchangeTags.messages, () => readMessage(reader, header));
      return reader.complete({ header, body });
    } catch {
      return undefined;
    }
  }
}
