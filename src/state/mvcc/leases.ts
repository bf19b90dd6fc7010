import sortedBTree from 'sorted-btree';
import { Listeners } from '../../runtime/events.js';
import { Hasher, HashSum, type Hash64 } from '../../runtime/hash.js';
import { TextMap, TextSet } from '../../runtime/text-map.js';
import { anyLease, type LeaseId, type Version } from './version.js';

/**
 * The replicated part of a lease. It has no time: each replica measures the time to live since the last renewal that it has
 * applied, and proposes the expiry.
 */
export interface Lease {
  readonly id: LeaseId;
  readonly ttlSeconds: number;
  /**
   * Number of the grant or renewal, unique in the store. An expiry counts only if it names this number. So a renewal that is
   * first in the log prevents it, and a late copy does not end another lease with the same id.
   */
  readonly renewal: number;
  /** Absent if it was granted before the first group was added. It can then have any keys. */
  readonly share?: LeaseShare | undefined;
}

/** Where a lease can have keys in a cluster of several groups; see `shards/leases.ts`. */
export interface LeaseShare {
  readonly grant: number;
  readonly spans: { readonly start: string; readonly end: string }[];
  readonly isEnding: boolean;
  readonly isCopy: boolean;
}

/** Whether this group renews and expires the lease. */
export const isTimed = ({ share }: Lease): boolean =>
  share === undefined || !(share.isEnding || share.isCopy);

const compareIds = (one: LeaseId, other: LeaseId): number => (one < other ? -1 : one > other ? 1 : 0);

export function hashLease({ id, ttlSeconds, renewal, share }: Lease): Hash64 {
  const hasher = new Hasher().text(id).number(ttlSeconds).number(renewal);
  if (share === undefined) return hasher.finish();
  hasher.number(share.grant).number(Number(share.isEnding)).number(Number(share.isCopy));
  for (const { start, end } of share.spans) hasher.text(start).text(end);
  return hasher.finish();
}

/** An immutable view of all leases. */
export interface LeasesView {
  readonly size: number;
  readonly sum: Hash64;
  readonly lastRenewal: number;
  /** In the order of their ids as text. */
  entries(): Iterable<Lease>;
}

function* keysBefore(keys: Iterable<string>, moved: TextMap<boolean>): Generator<string> {
  for (const key of keys) if (!moved.has(key)) yield key;
  for (const [key, wasAttached] of moved) if (wasAttached) yield key;
}

/** The keys whose newest versions are in the state file, of one lease or of all. */
type StoredKeys = (id: LeaseId | undefined) => Iterable<string>;

export type LeaseEvent = 'granted' | 'removed' | 'removed-with-keys';

export class Leases {
  /** Unlike `changed`, it emits no renewals. */
  readonly grantedOrRemoved = new Listeners<[Lease, LeaseEvent]>();
  /** Emits each lease that was granted or renewed, and each one that has ended. Leases from a snapshot are not emitted. */
  readonly changed = new Listeners<[lease: Lease, change: 'renewed' | 'ended']>();
  /** Set while deletions are deferred, which detach no keys. Without an id, it asks for any lease. */
  isAttached: ((key: string, id: LeaseId | undefined) => boolean) | undefined;
  /** Is called for each key that joins a lease, and with a state file for each that changes. */
  onAttach: ((id: LeaseId, key: string) => void) | undefined;
  readonly #leases = new sortedBTree.default<LeaseId, Lease>(undefined, compareIds);
  /** Keys of the leases that have any. Follows from the newest versions in memory. */
  readonly #keys = new Map<LeaseId, TextSet>();
  #storedKeys: StoredKeys | undefined;
  /** During a draft: the keys that have joined or left each lease, and whether they belonged to it before. */
  #moved: Map<LeaseId, TextMap<boolean>> | undefined;
  readonly #ending = new Set<LeaseId>();
  readonly #sum = new HashSum();
  #lastRenewal: number;

  constructor(lastRenewal = 0) {
    this.#lastRenewal = lastRenewal;
  }

  get size(): number {
    return this.#leases.size;
  }

  /** Sum of the hashes of all leases. */
  get sum(): Hash64 {
    return this.#sum;
  }

  get(id: LeaseId): Lease | undefined {
    return this.#leases.get(id);
  }

  /** The leases whose keys are being deleted in other groups. */
  get ending(): ReadonlySet<LeaseId> {
    return this.#ending;
  }

  accepts(id: LeaseId, key: string): boolean {
    const lease = this.#leases.get(id);
    if (lease?.share === undefined) return lease !== undefined;
    return !lease.share.isEnding && lease.share.spans.some(({ start, end }) => key >= start && key < end);
  }

  /** The keys of a lease, in no particular order. */
  *keys(id: LeaseId): Generator<string> {
    if (id === anyLease) return yield* this.allKeys();
    yield* this.#recentKeys(id);
    yield* this.#attached(this.#storedKeys?.(id) ?? [], id);
  }

  /** As `keys`, but it can include former keys and those of a draft. If it is read while the store changes, it has all unchanged keys. */
  *candidates(id: LeaseId): Generator<string> {
    for (const one of id === anyLease ? this.#keys.keys() : [id]) yield* this.recentCandidates(one);
    yield* this.#storedKeys?.(id === anyLease ? undefined : id) ?? [];
  }

  /** The number of keys that a lease has in memory. */
  recentCount(id: LeaseId): number {
    return this.#keys.get(id)?.size ?? 0;
  }

  /** The `candidates` of one lease that are in memory. */
  *recentCandidates(id: LeaseId): Generator<string> {
    const keys = this.#keys.get(id);
    yield* keys ?? [];
    for (const key of this.#moved?.get(id)?.keys() ?? []) if (keys?.has(key) !== true) yield key;
  }

  /** Keeps only the keys of some versions in memory. */
  resetKeys(newest: Iterable<Version>, storedKeys: StoredKeys): void {
    this.#keys.clear();
    for (const { lease, key } of newest) if (lease !== undefined) this.attach(lease, key);
    this.#storedKeys = storedKeys;
  }

  #recentKeys(id: LeaseId): Iterable<string> {
    const keys = this.#keys.get(id) ?? [];
    const moved = this.#moved?.get(id);
    return this.#attached(moved === undefined ? keys : keysBefore(keys, moved), id);
  }

  *#attached(keys: Iterable<string>, id: LeaseId | undefined): Generator<string> {
    for (const key of keys) if (this.isAttached?.(key, id) !== false) yield key;
  }

  /** The keys of all leases. */
  *allKeys(): Generator<string, void> {
    for (const id of this.#keys.keys()) yield* this.#recentKeys(id);
    for (const id of this.#moved?.keys() ?? []) if (!this.#keys.has(id)) yield* this.#recentKeys(id);
    yield* this.#attached(this.#storedKeys?.(undefined) ?? [], undefined);
  }

  /** Until `endDraft`, `keys` and `allKeys` do not show what `attach` and `detach` change. */
  beginDraft(): void {
    this.#moved = new Map();
  }

  endDraft(): void {
    this.#moved = undefined;
  }

  /** Number of the last grant or renewal. */
  get lastRenewal(): number {
    return this.#lastRenewal;
  }

  /** Grants a lease, or renews the one with this id. */
  renew(id: LeaseId, ttlSeconds: number, share?: LeaseShare): void {
    const before = this.#leases.get(id);
    if (before !== undefined) this.#sum.subtract(hashLease(before));
    this.#lastRenewal += 1;
    const lease = { id, ttlSeconds, renewal: this.#lastRenewal, ...(share && { share }) };
    this.restore(lease);
    this.changed.emit(lease, 'renewed');
    if (before === undefined) this.grantedOrRemoved.emit(lease, 'granted');
  }

  /** Adds a lease from a snapshot. */
  restore(lease: Lease): void {
    this.#sum.add(hashLease(lease));
    this.#leases.set(lease.id, lease);
    if (lease.share?.isEnding === true) this.#ending.add(lease.id);
    else this.#ending.delete(lease.id);
  }

  /** Adds or changes a lease without renewing it. */
  set(lease: Lease): void {
    const before = this.#leases.get(lease.id);
    if (before !== undefined) this.#sum.subtract(hashLease(before));
    this.restore(lease);
    if (lease.share?.isEnding === true) this.changed.emit(lease, 'ended');
  }

  /** @param hadKeys the last revision is the deletion of its keys */
  remove(lease: Lease, hadKeys = false): void {
    this.#sum.subtract(hashLease(lease));
    this.#leases.delete(lease.id);
    this.#ending.delete(lease.id);
    this.changed.emit(lease, 'ended');
    this.grantedOrRemoved.emit(lease, hadKeys ? 'removed-with-keys' : 'removed');
  }

  attach(id: LeaseId, key: string): void {
    this.onAttach?.(id, key);
    this.#noteMove(id, key, false);
    const keys = this.#keys.get(id);
    if (keys === undefined) this.#keys.set(id, new TextSet().add(key));
    else keys.add(key);
  }

  detach(id: LeaseId, key: string): void {
    this.#noteMove(id, key, true);
    const keys = this.#keys.get(id);
    keys?.delete(key);
    if (keys?.size === 0) this.#keys.delete(id);
  }

  /** Returns an immutable view in constant time. */
  view(): LeasesView {
    const leases = this.#leases.clone();
    const { first, second } = this.#sum;
    const { lastRenewal } = this;
    return { size: leases.size, sum: { first, second }, lastRenewal, entries: () => leases.values() };
  }

  #noteMove(id: LeaseId, key: string, wasAttached: boolean): void {
    if (this.#moved === undefined) return;
    const moved = this.#moved.get(id) ?? new TextMap<boolean>();
    this.#moved.set(id, moved);
    if (!moved.has(key)) moved.set(key, wasAttached);
  }
}
