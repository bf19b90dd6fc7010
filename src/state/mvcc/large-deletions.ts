/**
 * Decides whether a deletion is deferred, and runs it then; see range-deletion.ts. The digest and the response depend on every key, so
 * each is still read once, but only from the index. The functions pause as evaluator.ts describes, and return false if the caller must
 * delete the keys itself.
 */

import { defaultSliceLimits, type Sliced, type SliceBudget } from '../../runtime/time-slices.js';
import type { KeyRange } from './key-range.js';
import { isSelected, type DeletedKeys, type DeletedPage } from './range-deletion.js';
import type { VersionedStore } from './store.js';
import type { LeaseId } from './version.js';

/** A page is read in one turn, so its other keys and its old tombstones count too. */
const pageLimitRows = 128;
/** The keys of a lease are found by reading all keys between its first and its last one, unless that takes longer than deleting each. */
const rowsPerLeasedKey = 8;

const keysPerSlice = (budget: SliceBudget | undefined): number =>
  (budget?.limits ?? defaultSliceLimits).items;

/** Begins the revision of a deletion, which can have no other changes. */
export function* deferRange(store: VersionedStore, range: KeyRange, budget?: SliceBudget): Sliced<boolean> {
  if (!store.canDefer || range.end === undefined) return false;
  if (!(yield* hasMoreRows(store, range, keysPerSlice(budget), budget))) return false;
  yield* defer(store, { range, lease: undefined }, budget);
  return true;
}

/** As `deferRange`, for the keys of a lease. */
export function* deferLease(store: VersionedStore, lease: LeaseId, budget?: SliceBudget): Sliced<boolean> {
  if (!store.canDefer) return false;
  let [first, last, keyCount] = ['', '', 0];
  for (const key of store.leases.keys(lease)) {
    if (budget?.isSpent) yield;
    budget?.spend(1, key.length);
    if (keyCount === 0 || key < first) first = key;
    if (key > last) last = key;
    keyCount += 1;
  }
  if (keyCount <= keysPerSlice(budget)) return false;
  const [range, limitRows] = [{ key: first, end: `${last}\0` }, rowsPerLeasedKey * keyCount];
  if (store.versionCount > limitRows && (yield* hasMoreRows(store, range, limitRows, budget))) return false;
  yield* defer(store, { range, lease }, budget);
  return true;
}

function* hasMoreRows(
  store: VersionedStore,
  range: KeyRange,
  limitRows: number,
  budget: SliceBudget | undefined,
): Sliced<boolean> {
  let rowCount = 0;
  for (const [key] of store.reader.newest(range)) {
    if ((rowCount += 1) > limitRows) return true;
    if (budget?.isSpent) yield;
    budget?.spend(store.reader.itemsPerKey, key.length);
  }
  return false;
}

function* defer(store: VersionedStore, keys: DeletedKeys, budget: SliceBudget | undefined): Sliced<void> {
  const pages: DeletedPage[] = [];
  const limitRows = Math.min(pageLimitRows, keysPerSlice(budget));
  let [keyCount, pageRows] = [0, limitRows];
  store.beginDraft();
  for (const version of store.reader.liveSteps(keys.range, undefined)) {
    if (budget?.isSpent) yield;
    budget?.spend(store.reader.itemsPerKey, version?.key.length ?? 0);
    pageRows += 1;
    if (version === undefined || !isSelected(keys, version)) continue;
    if (pageRows >= limitRows) {
      pages.push({ firstKey: version.key, firstIndex: keyCount });
      pageRows = 0;
    }
    store.countDeleted(version);
    keyCount += 1;
  }
  if (keyCount > 0) store.defer(keys, pages);
}
