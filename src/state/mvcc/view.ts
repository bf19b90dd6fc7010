import type { Hash64 } from '../../runtime/hash.js';
import { resultsOf, type Steps } from '../../runtime/time-slices.js';
import type { Chunk } from './chunk.js';
import { hashesOutside, type ContentHash } from './content-hash.js';
import { ReadAhead } from './disk/read-ahead.js';
import type { HistoryLimits } from './history.js';
import { withPrefix } from './key-range.js';
import type { LeasesView } from './leases.js';
import type { VersionReader } from './reader.js';
import { isTombstone, type Version } from './version.js';

/** Covered by the digest of the state (R13), like the sums below. */
export interface StoreRevisions {
  /** Of the last change; 1 before the first one. */
  readonly revision: number;
  /** Reads below this revision are refused. */
  readonly compactRevision: number;
  /** All changes from this revision on are kept. At most `compactRevision`, or one more after `dropLargeCompactedRevision`. */
  readonly historyRevision: number;
  readonly limits: HistoryLimits;
}

export interface StoreCounters extends StoreRevisions {
  /** Number of kept versions and tombstones. */
  readonly versionCount: number;
  /** Sum of their hashes. */
  readonly sum: Hash64;
  readonly leases: Pick<LeasesView, 'size' | 'sum' | 'lastRenewal'>;
}

export interface StoreTotals extends Omit<StoreCounters, 'leases'> {
  readonly keyCount: number;
  readonly liveBytes: number;
}

/** Returns a copy of the counters. */
export function totalsOf(store: StoreTotals): StoreTotals {
  const { revision, compactRevision, historyRevision, limits, versionCount, keyCount, liveBytes } = store;
  const { first, second } = store.sum;
  return {
    revision,
    compactRevision,
    historyRevision,
    limits,
    versionCount,
    keyCount,
    liveBytes,
    sum: { first, second },
  };
}

/** An immutable view of everything that is kept. */
export interface StoreView extends StoreCounters {
  readonly leases: LeasesView;
  /** The newest version of each key, in order of their keys. Contains tombstones. */
  newest(): Iterable<Version>;
  /** Kept versions that are not the newest of their keys, in the order in which they were superseded. */
  superseded(): Iterable<Version>;
  /** As the two above, for a caller that must not block the event loop. */
  steps(kind: 'newest' | 'superseded'): Steps<Version>;
  /** The changes from a revision on, without the chunks that have superseded nothing. */
  superseding(fromRevision: number): Iterable<Version>;
  /** Replicas forget the other versions at different times. */
  isKept(version: Version): boolean;
  /** Hashes what a read at a revision can see. The result does not depend on compactions, or on how much history is kept. */
  contentAt(revision: number): ContentHash;
  /** The first revision of each chunk of the history. */
  borders(): number[];
  /** For the caller of `steps`. */
  readonly ahead: ReadAhead;
  /** Also returns changes after `revision`. */
  readonly reader: VersionReader;
}

export function viewOf(
  counters: StoreCounters & Pick<StoreView, 'leases'>,
  reader: VersionReader,
  chunks: readonly Chunk[],
): StoreView {
  const { revision, historyRevision } = counters;
  const ahead = new ReadAhead(true);
  const isKept = (version: Version): boolean =>
    !reader.isErased(version) && !(isTombstone(version) && version.modRevision < historyRevision);
  function* superseding(fromRevision: number): Generator<Version> {
    for (const [position, { firstRevision, supersededCount }] of chunks.entries()) {
      const end = chunks[position + 1]?.firstRevision ?? revision + 1;
      if (supersededCount === 0 || end <= fromRevision) continue;
      for (const { change } of reader.changes(Math.max(firstRevision, fromRevision), 0, Infinity)) {
        if (change.modRevision >= end) break;
        yield change;
      }
    }
  }
  function* steps(kind: 'newest' | 'superseded'): Steps<Version> {
    const versions =
      kind === 'newest'
        ? reader.steps(withPrefix(''), { revision }, ahead)
        : reader.superseded(superseding(0), ahead);
    for (const version of versions) yield version !== undefined && isKept(version) ? version : undefined;
  }
  return {
    ...counters,
    reader,
    ahead,
    steps,
    superseding,
    isKept,
    contentAt: (at) => ({ kept: counters.sum, others: hashesOutside(reader, chunks, at, revision) }),
    borders: () => chunks.map(({ firstRevision }) => firstRevision),
    newest: () => resultsOf(steps('newest')),
    superseded: () => resultsOf(steps('superseded')),
  };
}
