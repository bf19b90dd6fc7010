import sortedBTree from 'sorted-btree';
import { HashSum } from '../../runtime/hash.js';
import { History, type HistoryLimits } from './history.js';
import { Leases } from './leases.js';
import { compareKeys, initialCounters, VersionedStore } from './store.js';
import { hashBytes, versionOf, type Version } from './version.js';

/** A put or, with the version 0, a deletion in another store. */
export type ImportedChange = Pick<
  Version,
  'key' | 'value' | 'createRevision' | 'modRevision' | 'version' | 'lease'
>;

/** The changes of a revision that are applied so far. */
export interface ImportedPart {
  readonly changeCount: number;
  /** Whether the other store was compacted at this revision. */
  readonly isCompacted: boolean;
}

/** An empty store that repeats the history of another from the revision at which that was compacted. */
export const storeForImport = (
  compactRevision: number,
  limits: HistoryLimits,
  lastRenewal: number,
): VersionedStore =>
  new VersionedStore({
    revision: Math.max(initialCounters.revision, compactRevision - 1),
    compactRevision,
    newest: new sortedBTree.default<string, Version>(undefined, compareKeys),
    history: new History(compactRevision, limits),
    leases: new Leases(lastRenewal),
    keyCount: 0,
    liveBytes: 0,
    versionCount: 0,
    sum: new HashSum(),
  });

function adopt(store: VersionedStore, change: ImportedChange): void {
  const { key, value, createRevision, modRevision, version, lease } = change;
  store.adopt(
    versionOf(key, hashBytes(key), hashBytes(value), createRevision, modRevision, 0, version, lease),
  );
}

/**
 * A watch can start at the compacted revision, but the versions that its changes replaced are gone. The history needs them, so each
 * gets a substitute that no read can see.
 */
function adoptPredecessor(store: VersionedStore, change: ImportedChange): void {
  // An earlier part of the revision has changed the key.
  if (store.backend.newest(change.key)?.modRevision === change.modRevision) return;
  const modRevision = store.revision;
  const numbers =
    change.version === 0 ? { version: 1, createRevision: modRevision } : { version: change.version - 1 };
  adopt(store, { ...change, ...numbers, modRevision, value: '', lease: undefined });
}

/** Returns false if the change does not follow from the present version of its key. */
function repeat(store: VersionedStore, change: ImportedChange): boolean {
  const before = store.get(change.key);
  if (change.version === 0) {
    if (before !== undefined) store.delete(before);
    return before !== undefined;
  }
  const { version = 0, createRevision = change.modRevision } = before ?? {};
  if (change.version !== version + 1 || change.createRevision !== createRevision) return false;
  store.put(hashBytes(change.key), hashBytes(change.value), change.lease);
  return true;
}

/**
 * Applies changes of one revision. Returns why they do not continue the store, or else the argument for the next part of that revision.
 * @param earlier undefined for the first part, and before the start of the history
 */
export function importRevision(
  store: VersionedStore,
  changes: readonly ImportedChange[],
  earlier: ImportedPart | undefined,
): ImportedPart | string | undefined {
  const revision = changes[0]?.modRevision;
  if (revision === undefined) return earlier;
  let isCompacted = earlier?.isCompacted ?? false;
  if (earlier !== undefined) {
    if (revision !== store.revision || store.changes(revision, earlier.changeCount).next().done !== true)
      return `a rejected step has changed revision ${revision}`;
    store.reopen(earlier.changeCount);
  } else if (store.revision < store.compactRevision) {
    if (revision < store.compactRevision) {
      for (const change of changes) adopt(store, change);
      return undefined;
    }
    isCompacted = revision === store.compactRevision;
    if (!isCompacted) store.advance(store.compactRevision);
  }
  // If a key changes twice, its first change determines the predecessor.
  if (isCompacted) for (const change of changes.toReversed()) adoptPredecessor(store, change);
  if (revision !== store.revision + 1) return `revision ${revision} cannot follow revision ${store.revision}`;
  const fits = changes.every((change) => repeat(store, change));
  const changeCount = store.commit();
  return fits
    ? { changeCount, isCompacted }
    : `a change in revision ${revision} does not follow from the earlier ones`;
}
