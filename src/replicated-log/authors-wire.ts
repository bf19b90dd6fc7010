/**
 * The time and the callers of a batch. They travel beside its commands, so they are no part of the state, its digest, or the identity of
 * a retried write. Only a replica with a trail decodes them.
 */

import { Authors as AuthorsMessage } from '../../gen/synod/log/v1/batch.js';
import { tagsOf, varintBytes, Writer, writeVarint } from '../runtime/protobuf.js';

/** A client, as the replica that it has called has identified it. */
export interface Caller {
  /** The user, or else the name in the client's certificate; empty without either. */
  readonly user: string;
  readonly address: string;
}

export interface Authors {
  /** Unix time, by the clock of the proposer. */
  readonly timeMs: number;
  /** By the position of the command; undefined for a command of the proposer itself. */
  readonly callers: readonly (Caller | undefined)[];
}

/** How far two times can differ and still agree. Batches of different members pass each other on their way into the log. */
export const clockToleranceMs = 1000;

const tags = tagsOf('synod.log.v1.Authors', { timeMs: 1, callers: 2, positions: 3 });
const callerTags = tagsOf('synod.log.v1.Caller', { user: 1, address: 2 });

/** In characters, of up to three bytes each. */
const nameLimits = { user: 128, address: 64 } as const;
/** The end of the year 9999. Later times have another format. */
const latestTimeMs = 253_402_300_799_999;

const cut = (name: string, limit: number): string =>
  name.length <= limit ? name : Buffer.from(`${name.slice(0, limit - 1)}…`).toString();

/** Cuts long names, which bounds the size of a batch. */
export const callerNamed = (user: string, address: string): Caller => ({
  user: cut(user, nameLimits.user),
  address: cut(address, nameLimits.address),
});

const encode = Writer.encoder((writer, timeMs: number, callers: readonly Caller[], positions: Uint8Array) => {
  writer.number(tags.timeMs, timeMs);
  for (const { user, address } of callers)
    writer.begin(tags.callers).text(callerTags.user, user).text(callerTags.address, address).end();
  writer.bytes(tags.positions, positions);
});

/** Each object of a caller is encoded once. */
export function encodeAuthors({ timeMs, callers }: Authors): Uint8Array {
  const distinct: Caller[] = [];
  const positions = Buffer.allocUnsafe(callers.length * varintBytes(callers.length));
  let length = 0;
  for (const caller of callers) {
    const position = caller === undefined ? 0 : distinct.lastIndexOf(caller) + 1 || distinct.push(caller);
    length = writeVarint(positions, position, length);
  }
  const validMs = Math.min(Math.max(0, Math.floor(timeMs)), latestTimeMs);
  return encode(validMs, distinct, positions.subarray(0, length));
}

/** Returns undefined for invalid bytes, which only a faulty replica proposes, and which must not stop the others. */
export function decodeAuthors(bytes: Uint8Array, commandCount: number): Authors | undefined {
  try {
    const { timeMs, callers, positions } = AuthorsMessage.decode(bytes);
    const isValid =
      timeMs <= latestTimeMs &&
      positions.length === commandCount &&
      positions.every((position) => position <= callers.length);
    const named = callers.map(({ user, address }) => callerNamed(user, address));
    return isValid ? { timeMs, callers: positions.map((position) => named[position - 1]) } : undefined;
  } catch {
    return undefined;
  }
}
