import { Hasher, HashSum, type Hash64 } from '../../runtime/hash.js';
import { hashText } from '../../runtime/hashed-text.js';
import { recordedRepliesLimitBytes, type KeptRequestLimits } from '../limits.js';
import type { WriteResult } from '../operation.js';
import { KeptRequests, type KeptView } from './kept-requests.js';
import { requestName } from './request-name.js';
import type { RequestRecord } from './request-record.js';
import { noOwner, ownerField, type Owner } from '../auth/owner.js';
import {
  recordedReply,
  replyBytes,
  resultText,
  type RecordedReply,
  type WriteIdentity,
  type ReplyFragment,
} from './session-entry.js';
import { Shares, type Measure } from './shares.js';

/** Part of the state version, like the limits of values. `Shares` decides which request goes when there are more. */
export const requestLimit = 65_536;
/** Limit of the recorded replies. Only those to PutHash have more than 64 bytes. */
const repliesLimitBytes = 64 * 1024 * 1024;

/** A request, or part of one whose reply does not fit into a chunk. */
export interface RequestFragment {
  readonly id: string;
  readonly key?: string | undefined;
  readonly isImported?: boolean | undefined;
  readonly owner?: Owner;
  readonly reply: ReplyFragment;
}

/** A write that its client has named. The `sequence` of its reply counts these writes. */
export interface RecordedRequest {
  readonly id: string;
  readonly reply: RecordedReply;
  /** The start of a key of the write, with which the request moves (S12). From state version 9 on. */
  readonly key?: string | undefined;
  readonly isImported?: boolean | undefined;
  /** Decides only which request is evicted. A retry finds the request even if another user sends it. */
  readonly owner?: Owner;
}

/** An immutable view of the table. */
export interface RequestsView {
  readonly size: number;
  readonly sum: Hash64;
  /** Oldest first. */
  readonly requests: readonly RecordedRequest[];
  readonly kept: KeptView;
  /** The part of `sum` that is not of `kept`. */
  readonly queuesSum: Hash64;
}

export function requestHash({
  id,
  reply,
  key,
  isImported = false,
  owner = noOwner,
}: RecordedRequest): Hash64 {
  const hasher = new Hasher(reply).text(id);
  if (owner !== noOwner) hasher.number(owner);
  return (key === undefined ? hasher : hasher.text(key).number(Number(isImported))).finish();
}

/** Requests that share the limits. */
interface Queue {
  /** Oldest first. */
  readonly requests: Map<string, RecordedRequest>;
  readonly shares: Shares<RecordedRequest>;
  repliesBytes: number;
  /** Stands before the oldest request. A new iterator would first pass the places of up to 65,536 deleted ones. */
  cursor?: Iterator<RecordedRequest, undefined> | undefined;
}

const newQueue = (count: number): Queue => ({
  requests: new Map(),
  shares: new Shares({ count, bytes: recordedRepliesLimitBytes.ofRequestIds }),
  repliesBytes: 0,
});

const inOrder = (requests: RecordedRequest[]): RecordedRequest[] =>
  requests.sort((one, other) => one.reply.sequence - other.reply.sequence);

/** The detail is recorded in sessions and covered by the digest. Only a new state version may reword it. */
const reused = (id: string): WriteResult => ({
  kind: 'refused',
  refusal: 'request-id-reused',
  detail: `the request id "${id}" belongs to another write; each write needs its own`,
});

/** Part of the state version. A result with a longer text is not packed with its id. */
const packedTextLimit = 128;

const isLong = (result: WriteResult): boolean =>
  (result.kind === 'stored' && typeof result.outcome !== 'string'
    ? result.outcome.succeeded
    : resultText(result)
  ).length > packedTextLimit;

/** Stands for such a result in `KeptRequests`. */
const responseLost: WriteResult = { kind: 'refused', refusal: 'response-lost', detail: '' };

/**
 * The replies to the latest writes with a request id, part of the replicated state (R8). Clients without a session can repeat such
 * writes. Copies are detected when they are applied, in log order.
 *
 * From state version 18 on, `kept` has all ids, and the queues have only long replies. An eviction then loses a reply, but not its id.
 */
export class RecentRequests {
  readonly kept = new KeptRequests();
  readonly #own: Queue;
  /** A move must not displace the requests of this group's own clients. */
  readonly #imported: Queue;
  readonly #sum = new HashSum();
  #next = 1;

  /** @param limit other than `requestLimit` only in tests */
  constructor(private readonly limit = requestLimit) {
    this.#own = newQueue(limit);
    this.#imported = newQueue(limit);
  }

  /** The number of requests in the queues. */
  get size(): number {
    return this.#own.requests.size + this.#imported.requests.size;
  }

  /** Sum of the hashes of all requests. */
  get sum(): Hash64 {
    const sum = new HashSum();
    sum.add(this.#sum);
    this.kept.addTo(sum);
    return sum;
  }

  /** Returns the result for a write whose id is known, and undefined if the write is to run. */
  recorded(id: string, identity: WriteIdentity): WriteResult | undefined {
    const reply = this.#find(id)?.reply ?? this.kept.find(id);
    if (reply?.writeHash === undefined) return undefined;
    return identity.hasHash(reply.writeHash) ? reply.result : reused(id);
  }

  /** Records the result of a write whose id is not known. */
  record(id: string, identity: WriteIdentity, result: WriteResult, key?: string, owner?: Owner): void {
    const text = hashText(resultText(result));
    this.add({
      id,
      key,
      ...ownerField(owner),
      reply: recordedReply({ sequence: this.#next, result, text, writeHash: identity.hash }),
    });
  }

  /** From state version 18 on, this replaces `record` and `import`. */
  keep(record: RequestRecord, limits: KeptRequestLimits, isImported?: boolean): void {
    const { id, result, writeHash, owner } = record;
    const isQueued = isLong(result);
    this.kept.add(isQueued ? { ...record, result: responseLost } : record, limits);
    if (!isQueued || this.#find(id) !== undefined) return;
    const reply = recordedReply({
      sequence: this.#next,
      result,
      text: hashText(resultText(result)),
      writeHash,
    });
    this.add({ id, isImported, ...ownerField(owner), reply });
  }

  /** Converts the table to state version 18. Its sequences continue, so that a move that is under way misses no request. */
  packed(limits: KeptRequestLimits): RecentRequests {
    const packed = new RecentRequests(this.limit);
    packed.kept.beginAt(this.#next);
    for (const { id, key, owner = noOwner, reply, isImported } of inOrder(this.#all())) {
      const { result, writeHash } = reply;
      if (writeHash !== undefined)
        packed.keep({ id, startMs: undefined, key, owner, result, writeHash }, limits, isImported);
    }
    return packed;
  }

  /** Adds a request of another group, unless it is known from an earlier stay of its key. */
  import(
    id: string,
    key: string | undefined,
    reply: Pick<RecordedReply, 'result' | 'text' | 'writeHash'>,
    owner?: Owner,
  ): void {
    if (this.#find(id) === undefined)
      this.add({
        id,
        key,
        isImported: true,
        ...ownerField(owner),
        reply: recordedReply({ ...reply, sequence: this.#next }),
      });
  }

  /** Adds the next request, and gives up the oldest ones beyond the limits. */
  add(request: RecordedRequest): void {
    const { id, reply, isImported, owner = noOwner } = request;
    const queue = isImported ? this.#imported : this.#own;
    queue.requests.set(id, request);
    queue.shares.add(owner, reply.sequence, request, replyBytes(reply));
    queue.repliesBytes += replyBytes(reply);
    this.#sum.add(requestHash(request));
    this.#next = reply.sequence + 1;
    while (queue.requests.size > this.limit) this.#evict(queue, 'count');
    while (queue.repliesBytes > repliesLimitBytes) this.#evict(queue, 'bytes');
  }

  /** Gives up the oldest requests until the replies of the others fit into a lower limit. */
  trim(limitBytes: number): void {
    while (this.#own.repliesBytes > limitBytes) this.#evict(this.#own, 'bytes');
    while (this.#imported.repliesBytes > limitBytes) this.#evict(this.#imported, 'bytes');
  }

  /** The requests that follow a sequence, in order, as a move sends them. */
  *after(sequence: number): Generator<RequestFragment> {
    if (this.kept.size === 0) yield* inOrder(this.#all().filter(({ reply }) => reply.sequence > sequence));
    for (const [{ id, startMs, key, owner, result, writeHash }, next] of this.kept.after(sequence)) {
      const reply = { sequence: next, result: this.#find(id)?.reply.result ?? result, writeHash };
      yield { id: requestName(id, startMs), key, ...ownerField(owner), reply };
    }
  }

  view(): RequestsView {
    const { first, second } = this.#sum;
    const queuesSum = { first, second };
    const requests = inOrder(this.#all());
    return { size: this.size, sum: this.sum, queuesSum, requests, kept: this.kept.view() };
  }

  #all(): RecordedRequest[] {
    return [...this.#own.requests.values(), ...this.#imported.requests.values()];
  }

  #find(id: string): RecordedRequest | undefined {
    // Even an empty map would hash the id.
    return this.size === 0 ? undefined : (this.#own.requests.get(id) ?? this.#imported.requests.get(id));
  }

  /** The newest request must stay, because a replica that loads a snapshot derives `#next` from it (R13). */
  #ownerToEvict({ shares }: Queue, measure: Measure): Owner | undefined {
    const owner = shares.largest(measure);
    const hasOnlyNewest = owner !== undefined && shares.oldestOf(owner)?.reply.sequence === this.#next - 1;
    return hasOnlyNewest ? shares.largest(measure, owner) : owner;
  }

  #evict(queue: Queue, measure: Measure): void {
    const owner = this.#ownerToEvict(queue, measure);
    // An iterator that stands still would keep every table that its map has outgrown.
    queue.cursor = owner === undefined ? (queue.cursor ?? queue.requests.values()) : undefined;
    const oldest = owner === undefined ? queue.cursor?.next().value : queue.shares.oldestOf(owner);
    if (oldest === undefined) return;
    queue.requests.delete(oldest.id);
    queue.shares.delete(oldest.owner ?? noOwner, oldest.reply.sequence, replyBytes(oldest.reply));
    queue.repliesBytes -= replyBytes(oldest.reply);
    this.#sum.subtract(requestHash(oldest));
  }
}
