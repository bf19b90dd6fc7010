import type { Hash64 } from '../../runtime/hash.js';
import type { Chunk } from './chunk.js';
import type { VersionReader } from './reader.js';
import { isTombstone } from './version.js';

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
export function* hashesOutside(
  reader: VersionReader,
  chunks: readonly Chunk[],
  revision: number,
  last: number,
): Generator<Hash64> {
  let position = 0;
  for (const { released } of chunks) {
    if ((chunks[position + 1]?.firstRevision ?? Infinity) > revision + 1) break;
    yield released;
    position += 1;
  }
  for (const { change, before } of reader.changes(chunks[position]?.firstRevision ?? last + 1, 0, 0)) {
    if (change.modRevision > last) return;
    if (reader.isErased(change)) continue;
    if (change.modRevision > revision || isTombstone(change)) yield change;
    if (change.modRevision <= revision && before !== undefined) yield before;
  }
}
