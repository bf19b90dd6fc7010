/**
 * Counts the keys and bytes of each prefix that has a quota. Reading a large prefix at once would stall the log, so commands count it
 * page by page, between other writes. A counter covers exactly the keys before its cursor: the store reports each change of these, and
 * a later page finds the others. Counters and cursors are replicated state, so all replicas reject the same writes (R26).
 */

import type { SliceBudget, Sliced } from '../../runtime/time-slices.js';
import type { SizeObserver, VersionedStore } from '../mvcc/store.js';
import { live, liveBytesOf, type Version } from '../mvcc/version.js';
import { endless, keyRangeOf, prefixSpan } from '../mvcc/spans.js';
import { headroomBaseOf, headroomStepBytes } from './headroom.js';
import { itemOfKey, type Quota, type QuotaTable } from './table.js';

export interface PrefixUse {
  readonly prefix: string;
  readonly keys: number;
  readonly bytes: number;
  /** The keys from this one on are not counted yet. Undefined once the count is complete. */
  readonly cursor: string | undefined;
  /** Where the headroom began at its last use, if that was above the limit. */
  readonly headroomBaseBytes?: number | undefined;
}

/** What this process has applied since it learned of a quota. Not part of the replicated state. */
export interface PrefixActivity {
  /** The keys and values of all puts, except those of moves. */
  writtenBytes: number;
  rejectedWrites: number;
}

/** Counts the keys from the cursor of a prefix on. It is safe to repeat. */
export interface CountPrefix {
  readonly kind: 'count-prefix';
  readonly prefix: string;
  /** The first key of the next page; undefined for the last page. The proposer chooses it, because replicas hold different tombstones. */
  readonly end: string | undefined;
}

/** Bounds a page that has grown since it was proposed. Part of the state version. */
const pageLimitKeys = 4096;

type Counter = { -readonly [Field in keyof PrefixUse]: PrefixUse[Field] };

export class QuotaMeter implements SizeObserver {
  #counters: Counter[] = [];
  #table: QuotaTable | undefined;
  #store: VersionedStore | undefined;
  #activity = new Map<string, PrefixActivity>();

  /** A copy, in the order of the table. */
  get uses(): PrefixUse[] {
    return this.#counters.map((counter) => ({ ...counter }));
  }

  /** The prefix to count next. One that is begun comes first, because a cursor can be as long as a key. */
  get uncounted(): PrefixUse | undefined {
    const waiting = this.#counters.filter(({ cursor }) => cursor !== undefined);
    return waiting.find(({ prefix, cursor }) => cursor !== prefix) ?? waiting[0];
  }

  activityOf(prefix: string): PrefixActivity {
    return this.#activity.get(prefix) ?? { writtenBytes: 0, rejectedWrites: 0 };
  }

  useOf(key: string): PrefixUse | undefined {
    return itemOfKey(this.#counters, key);
  }

  /** Returns whether existing keys may grow by this much beyond the limit, and if so records where the headroom begins. */
  takeHeadroom(quota: Quota, growthBytes: number): boolean {
    const counter = itemOfKey(this.#counters, quota.prefix);
    if (counter === undefined || quota.headroomBytes === undefined || growthBytes > headroomStepBytes)
      return false;
    const baseBytes = headroomBaseOf(quota, counter.bytes, counter.headroomBaseBytes);
    if (counter.bytes + growthBytes > baseBytes + quota.headroomBytes) return false;
    counter.headroomBaseBytes = baseBytes > quota.limitBytes ? baseBytes : undefined;
    return true;
  }

  /** Must be called whenever the table or the store may have been replaced. */
  follow(table: QuotaTable | undefined, store: VersionedStore): void {
    if (store !== this.#store) this.restore(table, store, []);
    else if (table !== this.#table) this.restore(table, store, this.#counters);
  }

  /** The prefixes that `uses` lacks are counted from their start. */
  restore(table: QuotaTable | undefined, store: VersionedStore, uses: readonly PrefixUse[]): void {
    const known = new Map(uses.map((use) => [use.prefix, use]));
    const quotas = table?.entries ?? [];
    this.#counters = quotas.map(({ prefix }) => ({
      prefix,
      keys: 0,
      bytes: 0,
      cursor: prefix,
      ...known.get(prefix),
    }));
    this.#activity = new Map(quotas.map(({ prefix }) => [prefix, this.activityOf(prefix)]));
    if (this.#store !== undefined) this.#store.sizeObserver = undefined;
    if (quotas.length > 0) store.sizeObserver = this;
    this.#table = table;
    this.#store = store;
  }

  onChange(change: Version, superseded: Version | undefined): void {
    const counter = itemOfKey(this.#counters, change.key);
    if (counter === undefined) return;
    if (change.origin === undefined) this.activityOf(counter.prefix).writtenBytes += liveBytesOf(change);
    if (counter.cursor !== undefined && change.key >= counter.cursor) return;
    counter.keys += Number(live(change) !== undefined) - Number(live(superseded) !== undefined);
    counter.bytes += liveBytesOf(change) - liveBytesOf(superseded);
  }

  /** Pauses as mvcc/evaluator.ts describes. */
  *countPage({ prefix, end = endless }: CountPrefix, budget: SliceBudget | undefined): Sliced<void> {
    const counter = this.#counters.find((each) => each.prefix === prefix);
    const reader = this.#store?.backend.reader;
    if (reader === undefined || counter?.cursor === undefined || end <= counter.cursor) return;
    const prefixEnd = prefixSpan(prefix).end;
    let cursor = end < prefixEnd ? end : undefined;
    let keys = 0;
    let bytes = 0;
    const page = keyRangeOf({ start: counter.cursor, end: cursor ?? prefixEnd });
    for (const [key, version] of reader.newest(page)) {
      if (budget?.isSpent) yield;
      budget?.spend(reader.itemsPerKey, key.length);
      if (version === undefined) continue;
      if (keys === pageLimitKeys) {
        cursor = key;
        break;
      }
      keys += 1;
      bytes += liveBytesOf(version);
    }
    counter.keys += keys;
    counter.bytes += bytes;
    counter.cursor = cursor;
  }
}
