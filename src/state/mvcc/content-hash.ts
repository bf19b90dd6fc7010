import type { Hash64 } from '../../runtime/hash.js';
import type { Chunk } from './history.js';
import { isTombstone, live } from './version.js';

/** What a read at one revision can see, as a sum of hashes: `kept` without `others`. */
export interface ContentHash {
  readonly kept: Hash64;
  /** Can be read while the store changes. */
  readonly others: Iterable<Hash64>;
}

/**
 * Everything kept that a read at `revision` cannot see: what was superseded or deleted through it, and what was written after it.
 * @param last the last revision of the store
 */
export function* hashesOutside(chunks: readonly Chunk[], revision: number, last: number): Generator<Hash64> {
  for (const [number, { changes, superseded, released }] of chunks.entries()) {
    const nextRevision = chunks[number + 1]?.firstRevision ?? Infinity;
    if (nextRevision <= revision + 1) {
      yield released;
      continue;
    }
    for (const [position, change] of changes.entries()) {
      if (change.modRevision > last) return;
      if (change.modRevision > revision) yield change;
      else {
        const before = live(superseded[position]);
        if (before !== undefined) yield before;
        if (isTombstone(change)) yield change;
      }
    }
  }
}
