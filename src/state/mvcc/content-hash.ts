import type { Hash64 } from '../../runtime/hash.js';
import type { Chunk } from './history.js';
import { isTombstone, live } from './version.js';

/** What reads at some revisions can see, as a sum of hashes: `kept` without `others`. */
export interface ContentHash {
  readonly kept: Hash64;
  /** Can be read while the store changes. */
  readonly others: Iterable<Hash64>;
}

/**
 * Everything kept that no read from revision `from` to `to` can see, except tombstones between them: what was superseded through
 * `from`, and what was written after `to`.
 * @param last the last revision of the store
 */
export function* hashesOutside(
  chunks: readonly Chunk[],
  from: number,
  to: number,
  last: number,
): Generator<Hash64> {
  for (const [number, { firstRevision, changes, superseded }] of chunks.entries()) {
    const nextRevision = chunks[number + 1]?.firstRevision ?? Infinity;
    if (firstRevision > from && nextRevision <= to + 1) continue;
    for (const [position, change] of changes.entries()) {
      if (change.modRevision > last) return;
      if (change.modRevision > to) yield change;
      else if (change.modRevision <= from) {
        const before = live(superseded[position]);
        if (before !== undefined) yield before;
        if (isTombstone(change)) yield change;
      }
    }
  }
}
