/**
 * A restored cluster must not issue a revision again that the saved cluster, or an earlier restore of it, has issued. No file knows those
 * revisions, but all of them were issued in the past. The first revision is therefore derived from the time, at a rate that no cluster
 * exceeds. It is never raised above the clock, because a second restore would then get the same one.
 */

import { defaultRevisionBump, restoredRevisionLimit } from '../state/limits.js';
import { timeText } from '../trail/lines.js';

/** The start of 2026, in UTC. */
const epochMs = 1_767_225_600_000;
const halfYearMs = 181 * 86_400_000;
/** Covers 10,000 writes per second with shards, where each takes up to 1,024 revisions. At this rate, the limit is reached in 2039. */
const revisionsPerMs = 10 * 1024;

export const revisionAt = (unixTimeMs: number): number => Math.floor(unixTimeMs - epochMs) * revisionsPerMs;

/** A clock that shows a time before July 2026 is wrong, because this code did not exist then. */
const lowestRevision = revisionAt(epochMs + halfYearMs);

/** The bump with which a restored cluster waits for its first revision. The result stays below the clock if the saved revision does. */
export const provisionalBump = (savedRevision: number): number =>
  savedRevision + defaultRevisionBump < lowestRevision ? defaultRevisionBump : 1;

/** Says why a time gives no first revision after `issuedRevision`; undefined if it does. */
export function clockProblem(unixTimeMs: number, issuedRevision: number): string | undefined {
  const revision = revisionAt(unixTimeMs);
  const isPlausible = revision >= lowestRevision && revision <= restoredRevisionLimit;
  if (isPlausible && revision > issuedRevision) return undefined;
  const fault = isPlausible ? `gives no revision above ${issuedRevision}` : 'is implausible';
  return (
    `a restored cluster takes its first revision from the time, but the clock shows ${timeText(unixTimeMs)}, which ${fault}. ` +
    'Set the clock, or run `synod snapshot restore` with a --bump-revision that leads beyond all revisions that clients have seen'
  );
}
