import type { TimeSlices } from '../runtime/time-slices.js';
import { StoredVersion } from '../state/mvcc/disk/record.js';
import { withPrefix } from '../state/mvcc/key-range.js';
import type { StoreView } from '../state/mvcc/store.js';
import { isTombstone, type Version } from '../state/mvcc/version.js';
import { ReadExpired } from '../runtime/table.js';

/** Versions are sorted in groups of revisions, because sorting an array cannot be interrupted. */
const groupRevisions = 2 ** 14;
/** An entry packs the revision within its group, and the number of a stored version or the position of one in memory. */
const numberLimit = 2 ** 33;
const firstInMemory = 2 ** 32;

/**
 * Returns a function that lists the versions that etcd would keep after the same compaction, in the order of their revisions. Synod keeps
 * more, because it drops history in chunks. A stored key needs 8 bytes of memory.
 */
export async function keptVersions(
  { reader, revision, compactRevision, historyRevision }: StoreView,
  slices: TimeSlices,
): Promise<() => Iterable<Version>> {
  const groups = new Map<number, number[]>();
  const inMemory: Version[] = [];
  // A watch can start at this revision if the history has it, so its changes are read from there, in their order.
  const firstRevision = Math.max(compactRevision, historyRevision);
  const indexesAtCompaction: number[] = [];
  const steps = compactRevision === 0 ? [] : reader.steps(withPrefix(''), { revision: compactRevision });
  await slices.forEach(steps, (version) => {
    if (version?.modRevision === firstRevision) indexesAtCompaction.push(version.index);
    else if (version !== undefined && !isTombstone(version)) {
      const offset = version.modRevision % groupRevisions;
      const entries = groups.get(version.modRevision - offset) ?? [];
      groups.set(version.modRevision - offset, entries);
      entries.push(
        offset * numberLimit +
          (version instanceof StoredVersion ? version.number : firstInMemory + inMemory.push(version) - 1),
      );
    }
  });
  const isKeptAtCompaction = new Uint8Array(
    1 + indexesAtCompaction.reduce((last, index) => Math.max(last, index), 0),
  );
  for (const index of indexesAtCompaction.splice(0)) isKeptAtCompaction[index] = 1;
  return function* () {
    for (const [first, entries] of [...groups].sort(([one], [other]) => one - other)) {
      for (const entry of Float64Array.from(entries).sort()) {
        if (!reader.hold()) throw new ReadExpired();
        const [modRevision, number] = [first + Math.floor(entry / numberLimit), entry % numberLimit];
        const version =
          number >= firstInMemory
            ? inMemory[number - firstInMemory]
            : reader.stored?.at({ modRevision, number });
        if (version !== undefined) yield version;
      }
    }
    for (const { change } of reader.changes(firstRevision, 0, Infinity)) {
      if (change.modRevision > revision) return;
      if (change.modRevision > compactRevision || isKeptAtCompaction[change.index] === 1) yield change;
    }
  };
}
