import type { Ballot as BallotMessage } from '../../gen/synod/log/v1/ballot.js';
import { Authors as AuthorsMessage, Batch as BatchMessage } from '../../gen/synod/log/v1/batch.js';
import type { Header as HeaderMessage } from '../../gen/synod/peer/v1/header.js';
import type { SnapshotChunk as ChunkMessage } from '../../gen/synod/peer/v1/peer.js';
import { Reader, tagsOf, Writer } from '../runtime/protobuf.js';
import type { Ballot } from './ballot.js';
import type { Batch } from './batch.js';
import type { Header } from './header.js';
import { incarnation, replicaId, type Slot } from './ids.js';
import { limits } from './limits.js';
import type { SnapshotChunk } from './snapshot-chunks.js';

const batchTags = tagsOf('synod.log.v1.Batch', {
  origin: 1,
  incarnation: 2,
  number: 3,
  commands: 4,
  authors: 5,
});

export const encodeBatch: (batch: Batch) => Uint8Array = Writer.encoder(
  (writer, batch) => {
    writer.number(batchTags.origin, batch.origin).text(batchTags.incarnation, batch.incarnation);
    writer.number(batchTags.number, batch.number);
    for (const command of batch.commands) writer.bytes(batchTags.commands, command);
    if (batch.authors !== undefined) writer.bytes(batchTags.authors, batch.authors);
  },
  { isKept: true },
);

type BatchFields = Omit<BatchMessage, 'authors'> & { readonly authors: Uint8Array | undefined };

/** Decodes a batch without copies if its fields are those of `encodeBatch`, in the same order. */
function readBatch(bytes: Uint8Array): BatchFields | undefined {
  const reader = new Reader(bytes);
  const origin = reader.number(batchTags.origin);
  const incarnation = reader.text(batchTags.incarnation);
  const number = reader.number(batchTags.number);
  const commands: Buffer[] = [];
  while (reader.isNext(batchTags.commands)) commands.push(reader.bytes(batchTags.commands));
  const authors = reader.optionalBytes(batchTags.authors);
  return reader.complete({ origin, incarnation, number, commands, authors });
}

function readUnusualBatch(bytes: Uint8Array): BatchFields {
  const { authors, ...fields } = BatchMessage.decode(bytes);
  return { ...fields, authors: authors && AuthorsMessage.encode(authors).finish() };
}

/** The commands may be views of `bytes`. @throws Error if the bytes are not a batch */
export function decodeBatch(bytes: Uint8Array): Batch {
  const {
    origin,
    incarnation: name,
    number,
    commands,
    authors,
  } = readBatch(bytes) ?? readUnusualBatch(bytes);
  if (authors !== undefined)
    return { origin: replicaId(origin), incarnation: incarnation(name), number, commands, authors };
  return { origin: replicaId(origin), incarnation: incarnation(name), number, commands };
}

/** Wraps the bytes without a copy. */
export const bytesToWire = (bytes: Uint8Array): Buffer =>
  Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength);

export const ballotToWire = ({ round, replica }: Ballot): BallotMessage => ({ round, replicaId: replica });

/** @throws Error if a number is higher than any that a cluster reaches */
export function plausible(name: string, value: number): number {
  if (value > limits.highestNumber) throw new Error(`${name} ${value} is implausibly high`);
  return value;
}

export const optionalSlot = (name: string, slot: Slot | undefined): Slot | undefined =>
  slot === undefined ? undefined : plausible(name, slot);

/** @throws Error if the ballot is missing or its round is implausibly high */
export function ballotFromWire(message: BallotMessage | undefined): Ballot {
  if (message === undefined || message.round === 0) throw new Error('the message has no ballot');
  if (message.round > limits.highestRound) throw new Error(`round ${message.round} is implausibly high`);
  return { round: message.round, replica: replicaId(message.replicaId) };
}

export const headerToWire = (header: Header): HeaderMessage => ({
  protocolVersion: header.protocolVersion,
  clusterId: header.clusterId,
  groupId: header.groupId,
  configEpoch: header.configEpoch,
  from: header.from,
  to: header.to,
  incarnation: header.incarnation,
  bootCounter: header.bootCounter,
  done: header.done.map(({ replica, incarnation, through }) => ({
    replicaId: replica,
    incarnation,
    doneThrough: through,
  })),
  learnedThrough: header.decidedThrough,
  durableLsn: header.durableLsn,
});

/** Far more watermarks than a cluster has members. */
export const watermarkLimit = 1000;

/** @throws Error if the header is missing or has an invalid replica id, incarnation or number */
export function headerFromWire(message: HeaderMessage | undefined): Header {
  if (message === undefined) throw new Error('the message has no header');
  if (message.done.length > watermarkLimit) throw new Error(`${message.done.length} truncation watermarks`);
  return {
    protocolVersion: message.protocolVersion,
    clusterId: message.clusterId,
    groupId: message.groupId,
    configEpoch: message.configEpoch,
    from: replicaId(message.from),
    to: replicaId(message.to),
    incarnation: incarnation(message.incarnation),
    bootCounter: plausible('start', message.bootCounter),
    done: message.done.map((entry) => ({
      replica: replicaId(entry.replicaId),
      incarnation: incarnation(entry.incarnation),
      through: optionalSlot('slot', entry.doneThrough),
    })),
    decidedThrough: optionalSlot('slot', message.learnedThrough),
    durableLsn: plausible('frame', message.durableLsn),
  };
}

export const chunkToWire = ({ number, content, crc, last }: SnapshotChunk): ChunkMessage => ({
  number,
  content: bytesToWire(content),
  crc,
  last,
});

/** @throws Error if the chunk is missing */
export function chunkFromWire(message: ChunkMessage | undefined): SnapshotChunk {
  if (message === undefined) throw new Error('the response has no snapshot chunk');
  return message;
}
