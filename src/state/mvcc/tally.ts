import { HashSum } from '../../runtime/hash.js';
import type { HistoryLimits } from './history.js';
import type { Leases } from './leases.js';
import type { StoreCounters, StoreRevisions, VersionedStore } from './store.js';
import { endsVersion, isTombstone, liveBytesOf, type Version } from './version.js';

/** Computes the counters of a store from the content of a `StoreView`, and keeps no version. */
export class StoreTally implements StoreCounters {
  readonly revision: number;
  readonly compactRevision: number;
  readonly historyRevision: number;
  readonly limits: HistoryLimits;
  readonly sum = new HashSum();
  versionCount = 0;
  keyCount = 0;
  liveBytes = 0;
  #lastKey: string | undefined;

  constructor(
    { revision, compactRevision, historyRevision, limits }: StoreRevisions,
    readonly leases: Leases,
  ) {
    this.revision = revision;
    this.compactRevision = compactRevision;
    this.historyRevision = historyRevision;
    this.limits = limits;
  }

  /** @param kind the newest versions must be added in order of their keys, the others in the order of `StoreView.superseded` */
  add(kind: 'newest' | 'superseded', version: Version): void {
    const { key, modRevision } = version;
    if (modRevision > this.revision) throw new Error(`revision ${modRevision} is above ${this.revision}`);
    this.sum.add(version);
    this.versionCount += 1;
    if (kind === 'superseded') return;
    if (this.#lastKey !== undefined && key <= this.#lastKey) throw new Error('the keys are not sorted');
    this.#lastKey = key;
    if (!isTombstone(version)) this.keyCount += 1;
    this.liveBytes += liveBytesOf(version);
  }
}

/** Builds a store from the content of a `StoreView`. */
export interface VersionSink extends StoreTally {
  finish(): VersionedStore;
}

/** Revisions can have gaps, but the changes of one revision cannot. @throws Error unless `change` can be the next after `last` */
export function checkOrder(last: Version | undefined, change: Version): void {
  if (change.index !== (change.modRevision === last?.modRevision ? last.index + 1 : 0))
    throw new Error('a change is missing');
}

/** Whether a change has superseded the next version of `StoreView.superseded`. @throws Error if it must have, and has not */
export function follows(change: Version, candidate: Version | undefined): boolean {
  const hasPredecessor = endsVersion(change);
  const isSuperseded = candidate?.key === change.key && isTombstone(candidate) !== hasPredecessor;
  if (hasPredecessor && !isSuperseded)
    throw new Error(`version ${change.version} of a key has no predecessor`);
  return isSuperseded;
}

/** A sink that only verifies. Its store comes from elsewhere. */
export const tallyFor = (
  revisions: StoreRevisions,
  leases: Leases,
  finish: (tally: StoreTally) => VersionedStore,
): VersionSink => {
  const tally = new StoreTally(revisions, leases);
  return Object.assign(tally, { finish: () => finish(tally) });
};
