/**
 * A group erases the keys that it has given up, with all of their history, while its other keys keep theirs. That takes two steps.
 * A command deletes the keys, and takes their versions out of the replicated state: out of the sums, the counters and the snapshots.
 * Each replica then *purges* the versions by itself, when its earlier readers have ended. Until then an `Erasure` marks them.
 */

import { contains, type KeyRange } from './key-range.js';
import type { Version } from './version.js';

/** The versions of a range through a revision. The newest one of each key is a tombstone. */
export interface Erasure {
  readonly range: KeyRange;
  readonly revision: number;
}

export const isErasedBy = (
  erasures: readonly Erasure[],
  { key, modRevision }: Pick<Version, 'key' | 'modRevision'>,
): boolean => erasures.some(({ range, revision }) => modRevision <= revision && contains(range, key));
