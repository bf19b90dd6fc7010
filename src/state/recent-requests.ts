import { Hasher, HashSum, type Hash64 } from '../runtime/hash.js';
import { hashText } from './hashed-text.js';
import type { WriteResult } from './operation.js';
import { recordedReply, replyBytes, resultText, type RecordedReply } from './session-entry.js';
import type { WriteIdentity } from './write-identity.js';

/** Part of the state version, like the limits of values. Each request can be repeated while this many others follow it. */
export const requestLimit = 65_536;
/** Limit of the recorded replies. Only those to PutHash have more than 64 bytes. */
const repliesLimitBytes = 64 * 1024 * 1024;

/** A write that its client has named. The `sequence` of its reply counts these writes. */
export interface RecordedRequest {
  readonly id: string;
  readonly reply: RecordedReply;
}

/** An immutable view of the table. */
export interface RequestsView {
  readonly size: number;
  readonly sum: Hash64;
  /** Oldest first. */
  readonly requests: readonly RecordedRequest[];
}

export const requestHash = ({ id, reply }: RecordedRequest): Hash64 => new Hasher(reply).text(id).finish();

/** The detail is recorded in sessions and covered by the digest. Only a new state version may reword it. */
const reused = (id: string): WriteResult => ({
  kind: 'refused',
  refusal: 'request-id-reused',
  detail: `the request id "${id}" belongs to another write; each write needs its own`,
});

/**
 * The replies to the latest writes with a request id, part of the replicated state (R8). Clients without a session can repeat such
 * writes. Copies are detected when they are applied, in log order.
 */
export class RecentRequests {
  /** Oldest first. */
  readonly #replies = new Map<string, RecordedReply>();
  readonly #sum = new HashSum();
  #repliesBytes = 0;
  #next = 1;

  /** @param limit other than `requestLimit` only in tests */
  constructor(private readonly limit = requestLimit) {}

  get size(): number {
    return this.#replies.size;
  }

  /** Sum of the hashes of all requests. */
  get sum(): Hash64 {
    return this.#sum;
  }

  /** Returns the result for a write whose id is known, and undefined if the write is to run. */
  recorded(id: string, identity: WriteIdentity): WriteResult | undefined {
    const reply = this.#replies.get(id);
    if (reply?.writeHash === undefined) return undefined;
    return identity.hasHash(reply.writeHash) ? reply.result : reused(id);
  }

  /** Runs a write, or returns the recorded result if a copy of it ran before. */
  runOnce(id: string, identity: WriteIdentity, run: () => WriteResult): WriteResult {
    const recorded = this.recorded(id, identity);
    if (recorded !== undefined) return recorded;
    const result = run();
    const text = hashText(resultText(result));
    this.add({ id, reply: recordedReply({ sequence: this.#next, result, text, writeHash: identity.hash }) });
    return result;
  }

  /** Adds the next request, and gives up the oldest ones beyond the limits. */
  add(request: RecordedRequest): void {
    const { id, reply } = request;
    this.#replies.set(id, reply);
    this.#sum.add(requestHash(request));
    this.#repliesBytes += replyBytes(reply);
    this.#next = reply.sequence + 1;
    while (this.#replies.size > this.limit || this.#repliesBytes > repliesLimitBytes) this.#forgetOldest();
  }

  view(): RequestsView {
    const { first, second } = this.#sum;
    const requests = Array.from(this.#replies, ([id, reply]) => ({ id, reply }));
    return { size: requests.length, sum: { first, second }, requests };
  }

  #forgetOldest(): void {
    for (const [id, reply] of this.#replies) {
      this.#replies.delete(id);
      this.#sum.subtract(requestHash({ id, reply }));
      this.#repliesBytes -= replyBytes(reply);
      return;
    }
  }
}
