/**
 * Checks a write against the quotas of its keys before it changes anything. Only the net effect counts, so a full prefix still accepts
 * a write that frees as much as it adds. An incomplete count is a lower bound, and never rejects a write that would fit.
 */

import sortedBTree from 'sorted-btree';
import type { SliceBudget, Sliced } from '../../runtime/time-slices.js';
import { KeySet } from '../auth/key-set.js';
import type { BytesWrite } from '../codec/write-decoder.js';
import { chainHash } from '../texts/fnv.js';
import type { WriteGuard } from '../mvcc/evaluator.js';
import { compareKeys, endOf, withPrefix, type KeyRange } from '../mvcc/key-range.js';
import type { VersionedStore } from '../mvcc/store.js';
import type { Taken } from '../mvcc/transaction.js';
import { liveBytesOf, valueBytesOf, type Version } from '../mvcc/version.js';
import type { WriteResult } from '../operation.js';
import { endless } from '../mvcc/spans.js';
import type { QuotaMeter } from '../quotas/meter.js';
import { describePrefix, quotaOf, type Quota, type QuotaTable } from '../quotas/table.js';

interface Growth {
  keys: number;
  bytes: number;
}

/** The length of the last value that a transaction puts, by key. */
type Puts = sortedBTree.default<string, number>;

// The message is recorded in sessions and covered by the digest. Only a new state version may reword it.
const messageStart = 'quota exceeded for ';

/** Distinguishes the quota of a prefix from that of the store. Both have one reason, so that released clients retry neither. */
export const isPrefixQuotaMessage = (message: string): boolean => message.startsWith(messageStart);

/** The quotas that such a message can be about. They are several only if long prefixes are cut. */
export const quotasNamedIn = (message: string, table: QuotaTable | undefined): Quota[] =>
  table?.entries.filter(({ prefix }) => message.startsWith(messageStart + describePrefix(prefix))) ?? [];

/** Leaves the prefix and the limit of such a message. */
export const withoutUse = (message: string): string => message.replace(/; [^;"]*$/, '');

function valueBytesAfter({ kind, value }: BytesWrite, before: Version | undefined): number {
  if (kind === 'put-hash') return chainHash(before?.value ?? '', value.text, 'latin1').length;
  return value.text.length + (kind === 'append' && before !== undefined ? valueBytesOf(before) : 0);
}

function addPut(growth: Growth, key: string, valueBytes: number, before: Version | undefined): void {
  growth.keys += Number(before === undefined);
  growth.bytes += key.length + valueBytes - liveBytesOf(before);
}

/** The check of one write. */
export class QuotaCheck implements WriteGuard {
  /** The result of the write if it was not admitted. */
  refusal: WriteResult | undefined;

  constructor(
    private readonly table: QuotaTable,
    private readonly meter: QuotaMeter,
    private readonly store: VersionedStore,
  ) {}

  refusalOfText(write: BytesWrite): WriteResult | undefined {
    const key = write.key.text;
    const quota = quotaOf(this.table, key);
    if (quota === undefined) return undefined;
    const before = this.store.get(key);
    const growth = { keys: 0, bytes: 0 };
    addPut(growth, key, valueBytesAfter(write, before), before);
    this.#rejectExcess(quota, growth);
    return this.refusal;
  }

  *admits(taken: readonly Taken[], budget: SliceBudget | undefined): Sliced<boolean> {
    const puts = this.#remainingPuts(taken);
    if (puts === undefined) return true;
    let deleted: KeySet | undefined;
    for (const [quota, growth] of yield* this.#growthBy(puts, budget)) {
      if (this.#excess(quota, growth) === undefined) continue;
      deleted ??= new KeySet(
        taken.flatMap((operation) => (operation.kind === 'delete' ? operation.range : [])),
      );
      yield* this.#subtractDeleted(deleted.within(withPrefix(quota.prefix)), puts, growth, budget);
      this.#rejectExcess(quota, growth);
      if (this.refusal !== undefined) return false;
    }
    return true;
  }

  /** Leaves out the keys that have no quota, or that a later operation deletes. */
  #remainingPuts(taken: readonly Taken[]): Puts | undefined {
    let puts: Puts | undefined;
    for (const operation of taken) {
      if (operation.kind === 'delete') {
        puts?.deleteRange(operation.range.key, endOf(operation.range) ?? endless, false);
      } else if (operation.kind === 'put' && quotaOf(this.table, operation.key) !== undefined) {
        const { key, value } = operation;
        puts ??= new sortedBTree.default<string, number>(undefined, compareKeys);
        puts.set(key, value?.length ?? puts.get(key) ?? liveBytesOf(this.store.get(key)) - key.length);
      }
    }
    return puts;
  }

  *#growthBy(puts: Puts, budget: SliceBudget | undefined): Sliced<Map<Quota, Growth>> {
    const growths = new Map<Quota, Growth>();
    for (const [key, valueBytes] of puts.entries()) {
      if (budget?.isSpent) yield;
      budget?.spend(1, key.length);
      const quota = quotaOf(this.table, key);
      if (quota === undefined) continue;
      const growth = growths.get(quota) ?? { keys: 0, bytes: 0 };
      addPut(growth, key, valueBytes, this.store.get(key));
      growths.set(quota, growth);
    }
    return growths;
  }

  /** Stops reading as soon as nothing grows. */
  *#subtractDeleted(
    ranges: Iterable<KeyRange>,
    puts: Puts,
    growth: Growth,
    budget: SliceBudget | undefined,
  ): Sliced<void> {
    const { reader } = this.store.backend;
    for (const range of ranges) {
      if (budget?.isSpent) yield;
      budget?.spend(1, range.key.length);
      for (const [key, version] of reader.newest(range)) {
        if (budget?.isSpent) yield;
        budget?.spend(reader.itemsPerKey, key.length);
        if (version === undefined || puts.has(key)) continue;
        growth.keys -= 1;
        growth.bytes -= liveBytesOf(version);
        if (growth.keys <= 0 && growth.bytes <= 0) return;
      }
    }
  }

  /** Describes the limit that the growth would exceed. */
  #excess({ prefix, limitKeys, limitBytes }: Quota, growth: Growth): string | undefined {
    const use = this.meter.useOf(prefix);
    const excessOf = (unit: keyof Growth, limit: number): string | undefined => {
      const used = use?.[unit] ?? 0;
      if (limit === 0 || growth[unit] <= 0 || used + growth[unit] <= limit) return undefined;
      const bound = use?.cursor === undefined ? '' : 'at least ';
      return `the limit is ${limit} ${unit}; ${bound}${used} are in use, and the write adds ${growth[unit]}`;
    };
    return excessOf('keys', limitKeys) ?? excessOf('bytes', limitBytes);
  }

  #rejectExcess(quota: Quota, growth: Growth): void {
    const excess = this.#excess(quota, growth);
    if (excess === undefined) return;
    if (growth.keys <= 0 && this.meter.takeHeadroom(quota, growth.bytes)) return;
    this.meter.activityOf(quota.prefix).rejectedWrites += 1;
    const detail = `${messageStart}${describePrefix(quota.prefix)}: ${excess}`;
    this.refusal = { kind: 'refused', refusal: 'no-space', detail };
  }
}
