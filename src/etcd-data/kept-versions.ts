import type { TimeSlices } from '../runtime/time-slices.js';
import { withPrefix } from '../state/mvcc/key-range.js';
import type { StoreView } from '../state/mvcc/store.js';
import { isTombstone, type Version } from '../state/mvcc/version.js';
import { ReadExpired } from '../runtime/table.js';
import { RevisionOrder } from './revision-order.js';

/** The versions in memory are numbered after the stored ones. */
const firstInMemory = 2 ** 32;

/**
 * Returns a function that lists the versions that etcd would keep after the same compaction, in the order of their revisions. Synod keeps
 * more, because it drops history in chunks. A stored key needs about 8 bytes of memory.
 */
export async function keptVersions(
  { reader, revision, compactRevision, historyRevision }: StoreView,
  slices: TimeSlices,
): Promise<() => Iterable<Version>> {
  const order = new RevisionOrder();
  const inMemory: Version[] = [];
  // A watch can start at this revision if the history has it, so its changes are read from there, in their order.
  const firstRevision = Math.max(compactRevision, historyRevision);
  const indexesAtCompaction: number[] = [];
  const steps = compactRevision === 0 ? [] : reader.steps(withPrefix(''), { revision: compactRevision });
  await slices.forEach(steps, (version) => {
    if (version?.modRevision === firstRevision) indexesAtCompaction.push(version.index);
    else if (version !== undefined && !isTombstone(version)) {
      const storedNumber = reader.storedNumberOf(version);
      order.add(version.modRevision, storedNumber ?? firstInMemory + inMemory.length);
      if (storedNumber === undefined) inMemory.push(version);
    }
  });
  const isKeptAtCompaction = new Uint8Array(
    1 + indexesAtCompaction.reduce((last, index) => Math.max(last, index), 0),
  );
  for (const index of indexesAtCompaction.splice(0)) isKeptAtCompaction[index] = 1;
  return function* () {
    for (const { revision: modRevision, number } of order.sorted()) {
      if (!reader.hold()) throw new ReadExpired();
      const version =
        number >= firstInMemory ? inMemory[number - firstInMemory] : reader.storedAt(modRevision, number);
      if (version !== undefined) yield version;
    }
    for (const { change } of reader.changes(firstRevision, 0, Infinity)) {
      if (change.modRevision > revision) return;
      if (change.modRevision > compactRevision || isKeptAtCompaction[change.index] === 1) yield change;
    }
  };
}
