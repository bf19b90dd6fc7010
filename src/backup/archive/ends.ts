/**
 * A later file reveals what an earlier one has lost, but nothing follows the last file of a replica. Damage there hides an unknown
 * number of revisions, so the latest moment that can be restored may not be the latest one that was archived.
 */

import { stat } from 'node:fs/promises';
import { basename } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import type { Archive } from './archive.js';
import type { ArchivedHistory } from './histories.js';
import type { LatestState } from './latest.js';
import { backupPathOf, compareStamps, isOfCluster, type NamedFile } from './names.js';
import { readSegment, type Segment } from './segment.js';

/** A running replica completes a record within this time. */
export const writeLimitMs = 1000;

/** @param files those of each replica in the order in which it began them */
const lastOfEachReplica = <File extends NamedFile>(files: readonly File[]): File[] => [
  ...new Map(files.map((file) => [file.owner, file])).values(),
];

/** Whether another replica of the cluster was up to date after a time, and so has all that a file can have had then. */
const isOvertaken = (cut: Segment, timeMs: number, segments: readonly Segment[]): boolean =>
  segments.some(
    ({ owner, opening, frames }) =>
      owner !== cut.owner &&
      isOfCluster(cut, opening?.clusterId ?? '') &&
      frames.some((frame) => frame.isCurrent && frame.timeMs > timeMs + writeLimitMs),
  );

/** Whether a file ends within a record that no replica is writing, and that no other file makes up for. */
async function isCut(segment: Segment, segments: readonly Segment[]): Promise<boolean> {
  const status = await stat(segment.path).catch(() => undefined);
  if (status === undefined || (segment.opening !== undefined && status.size <= segment.bytes)) return false;
  if (isOvertaken(segment, status.mtimeMs, segments)) return false;
  const isUnchanged = async (): Promise<boolean> => (await readSegment(segment)).bytes === segment.bytes;
  return (await isUnchanged()) && sleep(writeLimitMs).then(isUnchanged);
}

/** Describes the last files that were cut short. A crash can do that too, so a replica continues after such a file. */
export async function cutEnds(segments: readonly Segment[]): Promise<string[]> {
  const problems: string[] = [];
  for (const segment of lastOfEachReplica(segments))
    if (segment.problem === undefined && (await isCut(segment, segments)))
      problems.push(
        `${basename(segment.path)}: its end is missing, because it was cut or a write was interrupted`,
      );
  return problems;
}

/** Describes why the directory can have had a later state of the history than `latest`. Earlier damage does not count. */
export async function doubtsOfLatest(
  archive: Archive,
  history: ArchivedHistory,
  { file, timeMs = -Infinity }: LatestState,
): Promise<string[]> {
  const { clusterId, stretches } = history;
  const own = new Set(stretches.flat());
  // A file without its opening can be of any history of the cluster.
  const segments = archive.segments.filter(
    (segment) => own.has(segment) || (segment.opening === undefined && isOfCluster(segment, clusterId)),
  );
  const base = archive.backups.find(({ path }) => path === file.path);
  const isBeforeBase = (other: NamedFile): boolean =>
    other.owner === base?.owner && compareStamps(other, base) < 0;
  const ends = lastOfEachReplica(segments).filter((end) => !isBeforeBase(end));
  const restored = stretches.find((stretch) => stretch.some((each) => backupPathOf(each) === file.path));

  const doubts = await cutEnds(ends);
  for (const end of ends) {
    // Users and leases change without a revision.
    const followsGap = end.owner === base?.owner && own.has(end) && restored?.includes(end) === false;
    if (end.problem !== undefined) doubts.push(`${basename(end.path)}: ${end.problem}`);
    else if (end.through > file.revision || (followsGap && archive.problems.length > 0))
      doubts.push(
        `${basename(end.path)} reaches revision ${end.through}, but files before it are damaged or missing`,
      );
  }
  for (const backup of lastOfEachReplica(archive.backups)) {
    const isArchived = segments.some((segment) => backupPathOf(segment) === backup.path);
    const isLater = backup.owner === base?.owner ? !isBeforeBase(backup) : backup.timeMs > timeMs;
    if (isArchived || !isLater || !isOfCluster(backup, clusterId)) continue;
    if ((await archive.verified(backup.path)) === undefined)
      doubts.push(`the later backup ${basename(backup.path)} is damaged`);
  }
  return doubts;
}
