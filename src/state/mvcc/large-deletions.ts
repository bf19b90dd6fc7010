/**
 * Decides whether a deletion is deferred, and runs it then; see range-deletion.ts. The digest and the response depend on every key, so
 * each is still read once, but only from the index. The functions pause as evaluator.ts describes.
 */

import sortedBTree from 'sorted-btree';
import { defaultSliceLimits, type Sliced, type SliceBudget } from '../../runtime/time-slices.js';
import { costOfChange } from './chunk.js';
import { compareKeys, contains, type KeyRange } from './key-range.js';
import { isSelected, type DeletedKeys, type DeletedPage } from './range-deletion.js';
import { deleteKey, type VersionedStore } from './store.js';
import type { LeaseId } from './version.js';

/** A page is read in one turn, so its other keys and its old tombstones count too. */
const pageLimitRows = 128;
/** The keys of a lease are found by reading all keys between its first and its last one, unless that takes longer than deleting each. */
const rowsPerLeasedKey = 8;

interface Size {
  readonly keyCount: number;
  readonly keyBytes: number;
}

const keysPerSlice = (budget: SliceBudget | undefined): number =>
  (budget?.limits ?? defaultSliceLimits).items;

/**
 * Returns the largest deletion that is not deferred. Before state version 15, one slot can hold hundreds of these, so the limit falls
 * once the slot has used up its memory.
 */
function directLimits(store: VersionedStore, budget: SliceBudget | undefined): Size {
  const divisor = store.changedBytes > store.backend.tombstonesLimitBytes ? 16 : 1;
  return { keyCount: keysPerSlice(budget) / divisor, keyBytes: defaultSliceLimits.bytes / divisor };
}

const exceeds = (size: Size, limits: Size): boolean =>
  size.keyCount > limits.keyCount || size.keyBytes > limits.keyBytes;

/** Begins the revision of a deletion, which can have no other changes. Returns false if the caller must delete the keys itself. */
export function* deferRange(store: VersionedStore, range: KeyRange, budget?: SliceBudget): Sliced<boolean> {
  if (!store.backend.canDefer || range.end === undefined) return false;
  if (!(yield* hasMoreRows(store, range, directLimits(store, budget), budget))) return false;
  yield* defer(store, { range, lease: undefined }, budget);
  return true;
}

/** Deletes the keys of a lease in a range, as the only changes of a revision. Returns whether the lease has other keys. */
export function* deleteLeased(
  store: VersionedStore,
  lease: LeaseId,
  within: KeyRange,
  budget?: SliceBudget,
): Sliced<boolean> {
  const keys = yield* findLeased(store, lease, within, budget);
  if (keys.sorted === undefined || (yield* isWorthDeferring(store, keys, budget)))
    yield* defer(store, { range: keys.range, lease }, budget);
  else {
    if (budget) store.beginDraft();
    for (const key of keys.sorted.keys()) {
      if (budget?.isSpent) yield;
      budget?.spend(store.backend.reader.itemsPerKey, key.length);
      deleteKey(store, key);
    }
  }
  return keys.hasOthers;
}

interface LeasedKeys extends Size {
  /** From the first key through the last one. */
  readonly range: KeyRange;
  /** A tree, because sorting an array cannot be interrupted. Undefined if the tombstones would not fit into memory. */
  readonly sorted: sortedBTree.default<string, undefined> | undefined;
  readonly hasOthers: boolean;
}

function* findLeased(
  store: VersionedStore,
  lease: LeaseId,
  within: KeyRange,
  budget: SliceBudget | undefined,
): Sliced<LeasedKeys> {
  const found = { keyCount: 0, keyBytes: 0, hasOthers: false, first: '', last: '' };
  let sorted: LeasedKeys['sorted'] = new sortedBTree.default(undefined, compareKeys);
  let restBytes = store.backend.canDefer ? store.backend.tombstonesLimitBytes : Infinity;
  for (const key of store.leases.keys(lease)) {
    if (budget?.isSpent) yield;
    budget?.spend(1, key.length);
    if (!contains(within, key)) {
      found.hasOthers = true;
      continue;
    }
    if (found.keyCount === 0 || key < found.first) found.first = key;
    if (key > found.last) found.last = key;
    found.keyCount += 1;
    found.keyBytes += key.length;
    restBytes -= costOfChange(key.length, 0);
    if (restBytes < 0) sorted = undefined;
    sorted?.set(key, undefined);
  }
  return { ...found, sorted, range: { key: found.first, end: `${found.last}\0` } };
}

function* isWorthDeferring(
  store: VersionedStore,
  keys: LeasedKeys,
  budget: SliceBudget | undefined,
): Sliced<boolean> {
  if (!store.backend.canDefer || !exceeds(keys, directLimits(store, budget))) return false;
  const limits = { keyCount: rowsPerLeasedKey * keys.keyCount, keyBytes: Infinity };
  return store.versionCount <= limits.keyCount || !(yield* hasMoreRows(store, keys.range, limits, budget));
}

function* hasMoreRows(
  store: VersionedStore,
  range: KeyRange,
  limits: Size,
  budget: SliceBudget | undefined,
): Sliced<boolean> {
  const size = { keyCount: 0, keyBytes: 0 };
  for (const [key] of store.backend.reader.newest(range)) {
    size.keyCount += 1;
    size.keyBytes += key.length;
    if (exceeds(size, limits)) return true;
    if (budget?.isSpent) yield;
    budget?.spend(store.backend.reader.itemsPerKey, key.length);
  }
  return false;
}

function* defer(store: VersionedStore, keys: DeletedKeys, budget: SliceBudget | undefined): Sliced<void> {
  const pages: DeletedPage[] = [];
  const limitRows = Math.min(pageLimitRows, keysPerSlice(budget));
  let keyCount = 0;
  let pageRows = limitRows;
  let revision = 0;
  store.beginDraft();
  for (const version of store.backend.reader.liveSteps(keys.range, undefined)) {
    if (budget?.isSpent) yield;
    budget?.spend(store.backend.reader.itemsPerKey, version?.key.length ?? 0);
    pageRows += 1;
    if (version === undefined || !isSelected(keys, version)) continue;
    if (pageRows >= limitRows) {
      pages.push({ firstKey: version.key, firstIndex: keyCount });
      pageRows = 0;
    }
    revision = store.countDeleted(version).modRevision;
    keyCount += 1;
  }
  if (keyCount > 0) store.backend.defer({ ...keys, pages, revision, keyCount });
}
