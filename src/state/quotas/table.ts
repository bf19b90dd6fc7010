/** The quotas of prefixes, from state version 15 on. Prefixes do not nest, so a key has at most one quota, which a binary search finds. */

import { countBefore } from '../../runtime/binary-search.js';
import { quotaCountLimit } from '../limits.js';
import type { StoreRefusal } from '../mvcc/transaction.js';
import { quotedKey } from '../mvcc/spans.js';

/** Part of the state version. */
export const prefixLimitBytes = 256;

/** A limit of 0 means none. */
export interface Quota {
  readonly prefix: string;
  /** Of the current keys and their values. */
  readonly limitBytes: number;
  readonly limitKeys: number;
  readonly rateBytesPerSecond: number;
  /** See headroom.ts. Undefined instead of 0, so that a quota without it is encoded as in state version 15. */
  readonly headroomBytes?: number | undefined;
}

export interface QuotaTable {
  /** Counts the changes, so that a group keeps the newer of two copies. */
  readonly revision: number;
  /** That of the store at the last change. The table holds for the later revisions. */
  readonly storeRevision: number;
  /** Sorted by prefix. */
  readonly entries: readonly Quota[];
}

/** An omitted limit stays as it is. */
export interface QuotaChange {
  readonly prefix: string;
  readonly isRemoval: boolean;
  readonly limitBytes?: number | undefined;
  readonly limitKeys?: number | undefined;
  readonly rateBytesPerSecond?: number | undefined;
  readonly headroomBytes?: number | undefined;
}

export const describePrefix = (prefix: string): string => `prefix ${quotedKey(prefix)}`;

/** Returns the item whose prefix a key has. The items must be sorted, and their prefixes must not nest. */
export function itemOfKey<Item extends Pick<Quota, 'prefix'>>(
  items: readonly Item[],
  key: string,
): Item | undefined {
  const count = countBefore(items, ({ prefix }) => prefix <= key);
  const item = count === 0 ? undefined : items[count - 1];
  return item !== undefined && key.startsWith(item.prefix) ? item : undefined;
}

export const quotaOf = (table: QuotaTable | undefined, key: string): Quota | undefined =>
  table && itemOfKey(table.entries, key);

export const revisionOfQuotas = (table: QuotaTable | undefined): number => table?.revision ?? 0;

export const haveCommonKeys = (prefix: string, other: string): boolean =>
  prefix.startsWith(other) || other.startsWith(prefix);

/** Returns a quota of a shorter or a longer prefix. */
export const nestedQuota = (table: QuotaTable | undefined, prefix: string): Quota | undefined =>
  table?.entries.find((other) => other.prefix !== prefix && haveCommonKeys(prefix, other.prefix));

export const prefixProblem = (prefix: string): string | undefined =>
  prefix.length > 0 && prefix.length <= prefixLimitBytes
    ? undefined
    : `the prefix of a quota must have 1 to ${prefixLimitBytes} bytes`;

export function changeQuotas(
  table: QuotaTable | undefined,
  change: QuotaChange,
  storeRevision: number,
): QuotaTable | StoreRefusal {
  const { prefix } = change;
  const revision = revisionOfQuotas(table) + 1;
  const present = table?.entries.find((quota) => quota.prefix === prefix);
  const others = table?.entries.filter((quota) => quota !== present) ?? [];
  if (change.isRemoval)
    return present === undefined ? 'quota-not-found' : { revision, storeRevision, entries: others };
  if (nestedQuota(table, prefix) !== undefined) return 'quota-nested';
  if (others.length >= quotaCountLimit) return 'quotas-full';
  const headroomBytes = change.headroomBytes ?? present?.headroomBytes;
  const quota = {
    prefix,
    limitBytes: change.limitBytes ?? present?.limitBytes ?? 0,
    limitKeys: change.limitKeys ?? present?.limitKeys ?? 0,
    rateBytesPerSecond: change.rateBytesPerSecond ?? present?.rateBytesPerSecond ?? 0,
    headroomBytes: headroomBytes === 0 ? undefined : headroomBytes,
  };
  const position = countBefore(others, (other) => other.prefix < prefix);
  return { revision, storeRevision, entries: others.toSpliced(position, 0, quota) };
}
