/**
 * Finds the leases of a revision. Frames have two records of them: the journal is exact but has gaps, and the periodic comparison of all
 * leases is late but misses none that lasts. Every restored key gets its lease, even if neither has recorded it.
 */

import type { Frame } from '../../../gen/synod/archive/v1/archive.js';
import { TextMap } from '../../runtime/text-map.js';
import type { ImportedLease } from '../../state/import/steps.js';
import { unknownLeaseTtlSeconds } from '../../state/limits.js';
import type { ImportedChange } from '../../state/mvcc/import.js';
import type { LeaseId } from '../../state/mvcc/version.js';
import type { SavedFile } from '../restore/reader.js';
import { changesAfter, recordsThrough, wasOnTime, type ReplayRange } from './frames.js';

export interface ArchivedLeases {
  readonly leases: readonly ImportedLease[];
  /** Those that have keys, and got `unknownLeaseTtlSeconds`. */
  readonly unknown: readonly LeaseId[];
  /** The replica did not see the grants and ends around the revision. */
  readonly hasGap: boolean;
}

type Ttls = Map<LeaseId, number>;

/** A key of another group can arrive before this replica has applied the grant of its lease. */
const lateGrantFrames = 10;

/** A backup of several groups gives a TTL of 1 to a lease that has ended just after its revision. */
const reliableLeases = ({ leases, layout }: SavedFile): readonly ImportedLease[] =>
  leases.filter(({ ttlSeconds }) => layout === undefined || ttlSeconds > 1);

const savedTtls = (backup: SavedFile): Ttls =>
  new Map(reliableLeases(backup).map(({ id, ttlSeconds }) => [id, ttlSeconds]));

function applyComparison(ttls: Ttls, frame: Frame, revision: number): void {
  const isPast = frame.through <= revision;
  // This holds within a gap too: a lease from before it can be one that the cluster has abandoned with its data directories.
  if (frame.hasAllLeases === true) ttls.clear();
  for (const { id, ttlSeconds } of frame.leases)
    if (ttlSeconds > 0) ttls.set(id, ttlSeconds);
    else if (isPast) ttls.delete(id);
}

/** The leases that keys have at the revision, and that `ttls` lacks. */
async function missingLeases(range: ReplayRange, ttls: Ttls): Promise<Set<LeaseId>> {
  const { backup } = range;
  const leaseOfKey = new TextMap<LeaseId>();
  const scan = async (changes: AsyncIterable<ImportedChange>): Promise<void> => {
    for await (const { key, lease } of changes)
      if (lease === undefined || ttls.has(lease)) leaseOfKey.delete(key);
      else leaseOfKey.set(key, lease);
  };
  if (backup.leases.some(({ id }) => !ttls.has(id))) await backup.readChanges(scan);
  await scan(changesAfter(range, backup.revision - 1));
  return new Set(leaseOfKey.values());
}

/** Adds the last TTL that each of some leases had through the revision, or else the first one shortly after it. */
async function addRecorded(ttls: Ttls, ids: ReadonlySet<LeaseId>, range: ReplayRange): Promise<void> {
  let laterFrames = 0;
  const add = (leases: readonly ImportedLease[]): void => {
    for (const { id, ttlSeconds } of leases)
      if (ids.has(id) && ttlSeconds > 0 && (laterFrames === 0 || !ttls.has(id))) ttls.set(id, ttlSeconds);
  };
  const ended = new Set<LeaseId>();
  add(reliableLeases(range.backup));
  for await (const { frame } of recordsThrough(range.segments)) {
    for (const { id, ttlSeconds } of frame.leases) if (ttlSeconds === 0 && ids.has(id)) ended.add(id);
    add(frame.leases);
    add(frame.leaseChanges);
    if (frame.through >= range.revision) laterFrames += 1;
    if (laterFrames > lateGrantFrames) break;
  }
  add(range.backup.leases.filter(({ id }) => !ended.has(id)));
}

export async function leasesAt(range: ReplayRange): Promise<ArchivedLeases> {
  const { backup, segments, last, revision, isTime } = range;
  let ttls = savedTtls(backup);
  // The first later change of a lease shows whether it existed at the revision.
  const beforeLaterChange = new Map<LeaseId, number | undefined>();
  let exactAfter: number | undefined;
  for await (const { frame } of recordsThrough(segments, last)) {
    applyComparison(ttls, frame, revision);
    for (const { id, ttlSeconds, hasEnded, fromRevision } of frame.leaseChanges) {
      if (!isTime && fromRevision > revision) {
        if (!beforeLaterChange.has(id)) beforeLaterChange.set(id, hasEnded ? ttlSeconds : undefined);
      } else if (hasEnded) ttls.delete(id);
      else ttls.set(id, ttlSeconds);
    }
    exactAfter = frame.leasesExactAfter;
  }
  for (const [id, ttlSeconds] of beforeLaterChange)
    if (ttlSeconds === undefined) ttls.delete(id);
    else ttls.set(id, ttlSeconds);
  const wasSeen = exactAfter === undefined ? wasOnTime(range) : revision > exactAfter;
  // The frame after a gap has the leases of its end, whereas a backup of the revision itself is exact.
  if (!isTime && !wasSeen && revision === backup.revision) ttls = savedTtls(backup);
  const missing = await missingLeases(range, ttls);
  if (missing.size > 0) await addRecorded(ttls, missing, range);
  const unknown = [...missing].filter((id) => !ttls.has(id));
  for (const id of unknown) ttls.set(id, unknownLeaseTtlSeconds);
  return {
    leases: Array.from(ttls, ([id, ttlSeconds]) => ({ id, ttlSeconds })),
    unknown,
    hasGap: !isTime && !wasSeen && revision > backup.revision,
  };
}
