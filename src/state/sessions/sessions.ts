import sortedBTree from 'sorted-btree';
import { HashSum, type Hash64 } from '../../runtime/hash.js';
import { hashText } from '../../runtime/hashed-text.js';
import { recordedRepliesLimitBytes, type SessionParameters } from '../limits.js';
import {
  clientId,
  type ClientId,
  type Session,
  type SessionRefusal,
  type WriteResult,
  type Result,
} from '../operation.js';
import { mayUse, noOwner, replicasOwner, type Owner } from '../auth/owner.js';
import {
  recordedReply,
  resultText,
  SessionEntry,
  type RecordedReply,
  noIdentity,
  type WriteIdentity,
} from './session-entry.js';
import { Shares, type Measure } from './shares.js';

export type WriteDecision =
  | { readonly kind: 'run' }
  /** The write was applied before; `result` is its recorded reply. */
  | { readonly kind: 'duplicate'; readonly result: WriteResult }
  | { readonly kind: 'refused'; readonly refusal: SessionRefusal; readonly detail: string };

/** An immutable view of the session table. */
export interface SessionsView {
  readonly size: number;
  readonly sum: Hash64;
  readonly firstClientId: number;
  readonly nextClientId: number;
  readonly uses: number;
  /** Least recently used first. */
  entries(): Iterable<SessionEntry>;
}

/** A session from a snapshot. */
export interface RestoredSession {
  readonly id: ClientId;
  readonly acknowledgedThrough: number;
  readonly usedAt: number;
  readonly replies: readonly RecordedReply[];
  readonly owner?: Owner;
}

type Refused = Extract<WriteDecision, { readonly kind: 'refused' }>;
type RepeatedWrite = Exclude<WriteDecision, { readonly kind: 'run' }>;

/** Answers a copy of a recorded write with its reply, and refuses another write with the same sequence. */
const repeatedWrite = (id: ClientId, recorded: RecordedReply, identity: WriteIdentity): RepeatedWrite =>
  recorded.writeHash === undefined || identity.hasHash(recorded.writeHash)
    ? { kind: 'duplicate', result: recorded.result }
    : {
        kind: 'refused',
        refusal: 'sequence-reused',
        detail: `sequence ${recorded.sequence} of session ${id} was already used for a different write`,
      };

const run: WriteDecision = { kind: 'run' };

/** A batch records no result, but snapshots need one of the kinds that they know. */
const batchRecord: WriteResult = { kind: 'put' };
const repeatedBatch: Result = {
  kind: 'refused',
  refusal: 'sequence-reused',
  detail: 'the batch was already applied',
};

/** Counters of an empty table. */
const initialCounters = { firstClientId: 0, nextClientId: 1, uses: 0 };

/** Even 10^9 of the largest gaps end below `gapsEndId`. Beyond that, 2^45 consecutive ids remain. */
const idGapLimit = 2 ** 23;
const gapsEndId = 2 ** 53 - 2 ** 45;

/** Bounds the time of one `#indexDirty`. */
const dirtyLimit = 256;

const compareUses = (one: number, other: number): number => one - other;

/**
 * The client sessions, part of the replicated state (R8). Duplicates are detected when a write is applied, in log
 * order, so all replicas decide alike. Sessions have no timeout: when a limit is exceeded, the least recently used one
 * of the owner with the most ends; see `Shares`.
 *
 * Views share their entries with the table (copy on write): an entry created before the newest view is copied before a
 * change.
 */
export class Sessions {
  readonly #entries = new Map<ClientId, SessionEntry>();
  /** The clean entries by `usedAt`. `#sum` is the sum of their hashes. */
  readonly #byUse = new sortedBTree.default<number, SessionEntry>(undefined, compareUses);
  readonly #sum = new HashSum();
  /** The clean entries of each owner. */
  readonly #shares: Shares<SessionEntry>;
  /** Recently changed entries. Added to `#byUse` and `#sum` in batches, because they are likely to change again. */
  readonly #dirty = new Set<SessionEntry>();
  /** Sessions without a write, in the order in which they were opened. */
  readonly #unused = new Set<ClientId>();
  readonly #unusedShares: Shares<ClientId>;
  #firstClientId: number;
  #nextClientId: number;
  #uses: number;
  #repliesBytes = 0;
  #generation = 0;

  /** @param counters from a snapshot; default: those of an empty state */
  constructor(
    private readonly parameters: SessionParameters,
    counters: Pick<SessionsView, 'firstClientId' | 'nextClientId' | 'uses'> = initialCounters,
  ) {
    const bytes = Math.min(parameters.repliesLimitBytes, recordedRepliesLimitBytes.ofSessions);
    const limits = { count: parameters.sessionLimit, bytes };
    this.#shares = new Shares(limits);
    this.#unusedShares = new Shares(limits);
    this.#firstClientId = counters.firstClientId;
    this.#nextClientId = counters.nextClientId;
    this.#uses = counters.uses;
  }

  get size(): number {
    return this.#entries.size;
  }

  get repliesBytes(): number {
    return this.#repliesBytes;
  }

  /** The first id issued after a random offset was added to the counter; 0 before that. */
  get firstClientId(): number {
    return this.#firstClientId;
  }

  get nextClientId(): number {
    return this.#nextClientId;
  }

  /** Counts opened sessions and writes. Orders the sessions by use. */
  get uses(): number {
    return this.#uses;
  }

  /** Sum of the hashes of all sessions. */
  get sum(): Hash64 {
    this.#indexDirty();
    return this.#sum;
  }

  /**
   * Issues the next id. Ends a session if there are too many: the oldest without a write if more than half are without, else
   * the least recently used one. So a client that only opens sessions does not end those in use.
   * @param idOffset added to the counter of ids if this was never done in this cluster. It is random, so no other cluster
   * issues the same ids, not even one restored from the same backup. Default: 0, as in state version 1.
   * @param endsUnusedFirst false before state version 4: always ends the least recently used session
   */
  open(idOffset = 0, endsUnusedFirst = true, owner = noOwner): ClientId {
    if (this.#firstClientId === 0 && idOffset > 0) {
      this.#nextClientId += idOffset;
      this.#firstClientId = this.#nextClientId;
    }
    const id = clientId(this.#nextClientId);
    this.#nextClientId += 1;
    this.#uses += 1;
    const entry = new SessionEntry(id, 0, this.#uses, this.#generation, [], owner);
    this.#insert(entry);
    this.#markUnused(entry);
    if (this.#entries.size > this.parameters.sessionLimit) {
      const largest = this.#largestOwner('count');
      const unused = endsUnusedFirst ? this.#excessUnused(largest) : undefined;
      if (unused === undefined) this.#endLeastRecentlyUsed(largest);
      else this.close(unused);
    }
    return id;
  }

  /** Leaves a gap before the next id. Ids still rise, so an expired one never returns. The first id has its own offset. */
  skipIds(randomNumber: number): void {
    if (this.#firstClientId > 0 && this.#nextClientId < gapsEndId)
      this.#nextClientId += randomNumber % idGapLimit;
  }

  /** Returns the oldest session without a write, if more than half are without. @param owner undefined for all sessions */
  #excessUnused(owner: Owner | undefined): ClientId | undefined {
    if (owner === undefined)
      return this.#unused.size > this.parameters.sessionLimit / 2
        ? this.#unused.values().next().value
        : undefined;
    const isExcess = this.#unusedShares.countOf(owner) > this.#shares.countOf(owner) / 2;
    return isExcess ? this.#unusedShares.oldestOf(owner) : undefined;
  }

  /** Rejects a client that may not use a session. A clerk whose user has changed opens a new session after this refusal. */
  refuseForeign(id: ClientId, client = noOwner): Refused | undefined {
    if (mayUse(client, this.#entries.get(id)?.owner ?? noOwner)) return undefined;
    return {
      kind: 'refused',
      refusal: 'never-issued',
      detail: `session ${id} was not issued to this user; call OpenSession`,
    };
  }

  /** Reserves the session of a batch for the replicas. It has no owner if it was opened before state version 15. */
  claimForReplicas(id: ClientId): void {
    const found = this.#entries.get(id);
    if (found?.owner !== noOwner) return;
    this.#unmarkUnused(found);
    this.#writable(found).owner = replicasOwner;
  }

  /** Ends a session. Does nothing if the session has ended already. */
  close(id: ClientId): void {
    const entry = this.#entries.get(id);
    if (entry !== undefined) this.#remove(entry);
  }

  /**
   * Updates the acknowledgement, then decides whether the write is applied (R8).
   */
  beginWrite(
    { clientId: id, sequence, acknowledgedThrough }: Session,
    identity: WriteIdentity,
  ): WriteDecision {
    const found = this.#entries.get(id);
    if (found === undefined) return this.#refuseUnknown(id);
    const entry = this.#use(found, acknowledgedThrough);
    if (sequence <= entry.acknowledgedThrough) {
      return {
        kind: 'refused',
        refusal: 'already-acknowledged',
        detail: `sequence ${sequence} of session ${id} is already acknowledged; the client has acknowledged through ${entry.acknowledgedThrough}`,
      };
    }
    const recorded = entry.reply(sequence);
    if (recorded !== undefined) return repeatedWrite(id, recorded, identity);
    const { sessionRepliesLimitBytes } = this.parameters;
    if (entry.repliesBytes > sessionRepliesLimitBytes && sequence !== entry.acknowledgedThrough + 1) {
      return {
        kind: 'refused',
        refusal: 'replies-full',
        detail:
          `session ${id} holds ${entry.repliesBytes} bytes of unacknowledged responses; the limit is ${sessionRepliesLimitBytes}. ` +
          'Acknowledge the responses you have received and retry',
      };
    }
    return run;
  }

  /** Records the sequence of a batch. Returns undefined if its writes are to run, and otherwise the result of each (R9). */
  beginBatch(session: Session): Result | undefined {
    const decision = this.beginWrite(session, noIdentity);
    if (decision.kind === 'duplicate') return repeatedBatch;
    // The proposer relies on a refusal to hold for all later copies. The window bounds these records, so they need no other limit.
    if (decision.kind === 'refused' && decision.refusal !== 'replies-full') return decision;
    this.record(session, batchRecord, noIdentity.hash);
    return undefined;
  }

  /**
   * Records the result of a write, so that duplicates get the same reply.
   * @param writeHash identifies the write; undefined in state version 1
   */
  record({ clientId: id, sequence }: Session, result: WriteResult, writeHash?: Hash64): void {
    const found = this.#entries.get(id);
    if (found === undefined || found.reply(sequence) !== undefined) {
      throw new Error(`session ${id} cannot record sequence ${sequence}: the write was not accepted`);
    }
    const reply = recordedReply({ sequence, result, text: hashText(resultText(result)), writeHash });
    this.#repliesBytes += this.#writable(found).record(reply);
    this.trim(this.parameters.repliesLimitBytes);
  }

  /** Ends the least recently used sessions until the replies of the others fit into a limit. */
  trim(limitBytes: number): void {
    while (this.#repliesBytes > limitBytes) this.#endLeastRecentlyUsed(this.#largestOwner('bytes'));
  }

  /** Decides about a write whose sequence has a recorded reply; undefined if there is none. */
  decideRepeated({ clientId: id, sequence }: Session, identity: WriteIdentity): RepeatedWrite | undefined {
    const recorded = this.#entries.get(id)?.reply(sequence);
    return recorded && repeatedWrite(id, recorded, identity);
  }

  /** Adds a session from a snapshot. Sessions must be added in order of use. */
  restore({ id, acknowledgedThrough, usedAt, replies, owner }: RestoredSession): void {
    if (this.#entries.has(id)) throw new Error(`session ${id} occurs twice`);
    const entry = new SessionEntry(id, acknowledgedThrough, usedAt, this.#generation, replies, owner);
    this.#insert(entry);
    // A write leaves a reply, until the client acknowledges it.
    if (acknowledgedThrough === 0 && replies.length === 0) this.#markUnused(entry);
  }

  /** Returns an immutable view without copying entries. */
  view(): SessionsView {
    const { first, second } = this.sum;
    const byUse = this.#byUse.clone();
    this.#generation += 1;
    return {
      size: byUse.size,
      sum: { first, second },
      firstClientId: this.#firstClientId,
      nextClientId: this.#nextClientId,
      uses: this.#uses,
      entries: () => byUse.values(),
    };
  }

  /** Sessions that ended before the random offset was added count as never issued. */
  #refuseUnknown(id: ClientId): WriteDecision {
    return id >= this.#firstClientId && id < this.#nextClientId
      ? {
          kind: 'refused',
          refusal: 'expired',
          detail: `session ${id} has expired or was closed; call OpenSession`,
        }
      : {
          kind: 'refused',
          refusal: 'never-issued',
          detail: `session ${id} does not exist in this cluster; call OpenSession`,
        };
  }

  #use(found: SessionEntry, acknowledgedThrough: number): SessionEntry {
    const entry = this.#writable(found);
    this.#unmarkUnused(entry);
    this.#uses += 1;
    entry.usedAt = this.#uses;
    this.#repliesBytes -= entry.acknowledge(acknowledgedThrough);
    return entry;
  }

  /** Prepares an entry for a change: replaces the entry by a copy if a view shares it. */
  #writable(entry: SessionEntry): SessionEntry {
    if (entry.generation === this.#generation) {
      if (!this.#dirty.has(entry)) {
        this.#unindex(entry);
        this.#markDirty(entry);
      }
      return entry;
    }
    this.#remove(entry);
    const copy = entry.copy(this.#generation);
    this.#insert(copy);
    return copy;
  }

  #insert(entry: SessionEntry): void {
    this.#entries.set(entry.id, entry);
    this.#repliesBytes += entry.repliesBytes;
    this.#markDirty(entry);
  }

  #remove(entry: SessionEntry): void {
    this.#entries.delete(entry.id);
    this.#unmarkUnused(entry);
    this.#repliesBytes -= entry.repliesBytes;
    if (!this.#dirty.delete(entry)) this.#unindex(entry);
  }

  #markUnused({ id, owner }: SessionEntry): void {
    this.#unused.add(id);
    this.#unusedShares.add(owner, id, id);
  }

  #unmarkUnused({ id, owner }: SessionEntry): void {
    if (this.#unused.delete(id)) this.#unusedShares.delete(owner, id);
  }

  /** Removes a clean entry from `#byUse`, `#shares` and `#sum`. */
  #unindex(entry: SessionEntry): void {
    this.#byUse.delete(entry.usedAt);
    this.#shares.delete(entry.owner, entry.usedAt, entry.repliesBytes);
    this.#sum.subtract(entry.hash());
  }

  #markDirty(entry: SessionEntry): void {
    if (this.#dirty.size === dirtyLimit) this.#indexDirty();
    this.#dirty.add(entry);
  }

  #indexDirty(): void {
    for (const entry of this.#dirty) {
      this.#byUse.set(entry.usedAt, entry);
      this.#shares.add(entry.owner, entry.usedAt, entry, entry.repliesBytes);
      this.#sum.add(entry.hash());
    }
    this.#dirty.clear();
  }

  #largestOwner(measure: Measure): Owner | undefined {
    this.#indexDirty();
    return this.#shares.largest(measure);
  }

  /** @param owner undefined for all sessions */
  #endLeastRecentlyUsed(owner: Owner | undefined): void {
    this.#indexDirty();
    const usedAt = owner === undefined ? this.#byUse.minKey() : this.#shares.oldestOf(owner)?.usedAt;
    const entry = usedAt === undefined ? undefined : this.#byUse.get(usedAt);
    if (entry === undefined || this.#entries.get(entry.id) !== entry) {
      throw new Error('the session table is corrupt: rebuild this replica');
    }
    this.#remove(entry);
  }
}
