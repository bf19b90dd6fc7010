import { Hasher, HashSum, type Hash64, sameHash, emptyHash } from '../../runtime/hash.js';
import { InFlightMap } from '../../runtime/in-flight-map.js';
import type { HashedText } from '../../runtime/hashed-text.js';
import type { ClientId, WriteResult } from '../operation.js';
import { noOwner } from '../auth/owner.js';

/** Fixed part of a recorded reply's size. */
const replyOverheadBytes = 64;

/** Distinguishes a copy of a write from another write with the same sequence. */
export interface WriteIdentity {
  /** Hash of the operation and its arguments; recorded with the reply. */
  readonly hash: Hash64;
  /** Whether the hash was recorded for a copy of this write. */
  hasHash(recorded: Hash64): boolean;
}

export const identityOf = (hash: Hash64): WriteIdentity => ({
  hash,
  hasHash: (recorded) => sameHash(recorded, hash),
});

/** For what is recognized by its sequence alone. */
export const noIdentity = identityOf(emptyHash);

/** A recorded result of a write. `first` and `second` are the hash of the reply. */
export interface RecordedReply extends Hash64 {
  readonly sequence: number;
  readonly result: WriteResult;
  /** Text in the result; empty if there is none. */
  readonly text: HashedText;
  /** `WriteIdentity.hash`; undefined if the write was applied in state version 1. */
  readonly writeHash: Hash64 | undefined;
}

/** A recorded reply, or part of one whose text does not fit into a chunk. */
export interface ReplyFragment {
  readonly sequence: number;
  readonly result: WriteResult;
  readonly writeHash: Hash64 | undefined;
}

/** Size of a reply for the limits of recorded replies (R8): 64 bytes plus the previous value. */
export const replyBytes = ({ result, text }: RecordedReply): number =>
  replyOverheadBytes + (result.kind === 'put-hash' ? text.bytes : 0);

export function resultText(result: WriteResult): string {
  switch (result.kind) {
    case 'put':
    case 'append':
      return '';
    case 'put-hash':
      return result.previousValue;
    case 'stored': {
      if (typeof result.outcome === 'string') return result.outcome;
      const { revision, changes, succeeded } = result.outcome;
      let text = `${revision} ${changes} `;
      for (const isSuccess of succeeded) text += isSuccess ? '1' : '0';
      return text;
    }
    case 'refused':
      return result.detail;
  }
}

/** Hashed in place of kinds. Must not change, because replicas of different versions compare digests. */
export const kindNumbers = { put: 1, append: 2, 'put-hash': 3, refused: 4, stored: 5 } as const;

export function recordedReply(reply: Omit<RecordedReply, keyof Hash64>): RecordedReply {
  const { sequence, result, text, writeHash } = reply;
  const hasher = new Hasher()
    .number(sequence)
    .number(kindNumbers[result.kind])
    .hash64(text)
    .number(text.bytes);
  if (writeHash !== undefined) hasher.hash64(writeHash);
  const { first, second } = hasher.finish();
  return { sequence, result, text, writeHash, first, second };
}

/** Replicated state of one session: the client's acknowledgement and the replies that the client may still request. */
export class SessionEntry {
  readonly #replies = new InFlightMap<number, RecordedReply>();
  readonly #sum = new HashSum();
  #repliesBytes = 0;

  /** @param generation number of views of the session table before this entry was created; see `Sessions` */
  constructor(
    readonly id: ClientId,
    public acknowledgedThrough: number,
    /** Value of the table's use counter at the last use. */
    public usedAt: number,
    readonly generation: number,
    replies: Iterable<RecordedReply> = [],
    public owner = noOwner,
  ) {
    for (const reply of replies) this.record(reply);
  }

  get repliesBytes(): number {
    return this.#repliesBytes;
  }

  reply(sequence: number): RecordedReply | undefined {
    return this.#replies.get(sequence);
  }

  /** Returns the replies in order of sequence. */
  replies(): RecordedReply[] {
    return [...this.#replies.values()].sort((one, other) => one.sequence - other.sequence);
  }

  /** Returns the size of the reply. */
  record(reply: RecordedReply): number {
    const bytes = replyBytes(reply);
    this.#replies.set(reply.sequence, reply);
    this.#sum.add(reply);
    this.#repliesBytes += bytes;
    return bytes;
  }

  /** Removes the replies up to `through`, and returns their size. */
  acknowledge(through: number): number {
    const before = this.acknowledgedThrough;
    if (through <= before) return 0;
    const bytesBefore = this.#repliesBytes;
    this.acknowledgedThrough = through;
    // Most writes acknowledge one or a few, while many others are recorded. A client may also skip any number.
    if (through - before <= this.#replies.size) {
      for (let sequence = before + 1; sequence <= through; sequence += 1) this.#forget(sequence);
    } else {
      for (const sequence of this.#replies.keys()) if (sequence <= through) this.#forget(sequence);
    }
    return bytesBefore - this.#repliesBytes;
  }

  /** Covers id, acknowledgement, last use, replies and owner. */
  hash(): Hash64 {
    const hasher = new Hasher()
      .number(this.id)
      .number(this.acknowledgedThrough)
      .number(this.usedAt)
      .number(this.#replies.size)
      .hash64(this.#sum);
    if (this.owner !== noOwner) hasher.number(this.owner);
    return hasher.finish();
  }

  #forget(sequence: number): void {
    const reply = this.#replies.get(sequence);
    if (reply === undefined) return;
    this.#replies.delete(sequence);
    this.#sum.subtract(reply);
    this.#repliesBytes -= replyBytes(reply);
  }

  copy(age: number): SessionEntry {
    return new SessionEntry(
      this.id,
      this.acknowledgedThrough,
      this.usedAt,
      age,
      this.#replies.values(),
      this.owner,
    );
  }
}
