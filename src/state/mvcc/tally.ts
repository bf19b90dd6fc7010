import { countBefore } from '../../runtime/binary-search.js';
import { HashSum } from '../../runtime/hash.js';
import { Chunk } from './chunk.js';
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
  protected readonly chunks: Chunk[];
  #hasBorders = false;
  #lastKey: string | undefined;
  #lastChange: Version | undefined;

  constructor(
    { revision, compactRevision, historyRevision, limits }: StoreRevisions,
    readonly leases: Leases,
  ) {
    this.revision = revision;
    this.compactRevision = compactRevision;
    this.historyRevision = historyRevision;
    this.limits = limits;
    this.chunks = [new Chunk(historyRevision)];
  }

  /** Fixes where the chunks begin. Without borders, they follow from the sizes of the changes, which holds only until an erasure. */
  addBorders(revisions: readonly number[]): void {
    for (const revision of revisions) {
      const isFirst = !this.#hasBorders;
      this.#hasBorders = true;
      if (isFirst && revision === this.historyRevision) continue;
      if (isFirst || revision <= (this.chunks.at(-1)?.firstRevision ?? 0) || revision > this.revision + 1)
        throw new Error(`no chunk of the history can begin at revision ${revision}`);
      this.chunks.push(new Chunk(revision));
    }
  }

  /** Must be called for the changes in their order. @throws Error if one is missing */
  protected chunkOf(change: Version): Chunk {
    const [{ modRevision, index }, before] = [change, this.#lastChange];
    this.#lastChange = change;
    // Revisions can have gaps. The changes of one revision can have them only after an erasure.
    const nextIndex = modRevision === before?.modRevision ? before.index + 1 : 0;
    if (index < nextIndex || (index > nextIndex && !this.#hasBorders)) throw new Error('a change is missing');
    const { chunks } = this;
    const chunk = chunks[countBefore(chunks, ({ firstRevision }) => firstRevision <= modRevision) - 1];
    if (chunk !== undefined && (this.#hasBorders || index > 0 || chunk.hasRoom(this.limits.chunkBytes)))
      return chunk;
    const next = new Chunk(modRevision);
    chunks.push(next);
    return next;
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
