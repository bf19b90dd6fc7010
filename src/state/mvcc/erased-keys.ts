import type { SliceBudget, Sliced } from '../../runtime/time-slices.js';
import { Chunk } from './chunk.js';
import type { History } from './history.js';
import type { KeyRange } from './key-range.js';
import type { VersionReader } from './reader.js';
import { isTombstone, type Version } from './version.js';

/** What the state has of the keys that one command erases; see erasure.ts. */
export class ErasedKeys {
  /** The newest versions of those that still exist. */
  readonly live: Version[] = [];
  /** What their changes have added to the counters of each chunk, by its first revision. */
  readonly shares = new Map<number, Chunk>();
  /** Undefined if no further key of the range has versions. */
  nextKey: string | undefined;

  constructor(private readonly history: Pick<History, 'chunkAt'>) {}

  count(change: Version, superseded: Version | undefined): void {
    const { firstRevision } = this.history.chunkAt(change.modRevision);
    const share = this.shares.get(firstRevision) ?? new Chunk(firstRevision);
    this.shares.set(firstRevision, share);
    share.count(change, superseded);
  }
}

interface ErasedStore {
  readonly backend: { readonly reader: VersionReader };
  readonly historyRevision: number;
}

/** Part of the state version. */
const keysLimitBytes = 4 * 2 ** 20;

const isInHistory = ({ backend, historyRevision }: ErasedStore, version: Version): boolean =>
  version.modRevision >= historyRevision && !backend.reader.isErased(version);

/** Lowers the limit for `firstKeysToErase` if the first keys of a range are too long to be held together. */
export function* versionLimitFor(
  store: ErasedStore,
  range: KeyRange,
  limitVersions: number,
  budget: SliceBudget | undefined,
): Sliced<number> {
  const { reader } = store.backend;
  let keyCount = 0;
  let keyBytes = 0;
  for (const newest of reader.steps(range, undefined)) {
    if (budget?.isSpent) yield;
    budget?.spend(reader.itemsPerKey, newest?.key.length ?? 0);
    if (newest === undefined || (isTombstone(newest) && !isInHistory(store, newest))) continue;
    keyCount += 1;
    keyBytes += newest.key.length;
    if (keyCount === limitVersions || keyBytes >= keysLimitBytes) return keyCount;
  }
  return limitVersions;
}

/**
 * Reads the whole history of the first keys of a range, and changes nothing. Replicas forget compacted and erased versions at different
 * times, so those do not count towards the limit.
 */
export function* firstKeysToErase(
  store: ErasedStore,
  keys: ErasedKeys,
  range: KeyRange,
  limitVersions: number,
  budget: SliceBudget | undefined,
): Sliced<void> {
  const { reader } = store.backend;
  const isChange = (version: Version): boolean => isInHistory(store, version);
  let versionCount = 0;
  for (const newest of reader.steps(range, undefined)) {
    if (budget?.isSpent) yield;
    budget?.spend(reader.itemsPerKey, newest?.key.length ?? 0);
    if (newest === undefined || (isTombstone(newest) && !isChange(newest))) continue;
    if (versionCount >= limitVersions) {
      keys.nextKey = newest.key;
      return;
    }
    if (!isChange(newest)) versionCount += 1;
    if (!isTombstone(newest)) keys.live.push(newest);
    for (let change: Version | undefined = newest; change !== undefined && isChange(change);) {
      const before = reader.before(change);
      keys.count(change, before);
      change = before;
      versionCount += 1;
      if (budget?.isSpent) yield;
      budget?.spend(reader.itemsPerKey, newest.key.length);
    }
  }
}
