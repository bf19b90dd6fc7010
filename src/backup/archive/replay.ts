import type { ImportedChange } from '../../state/mvcc/import.js';
import type { LeaseId } from '../../state/mvcc/version.js';
import type { SavedFile } from '../restore/reader.js';
import { changesAfter, type ReplayRange } from './frames.js';
import { leasesAt } from './leases-at.js';
import { quotasAt } from './quotas-at.js';
import { usersAtRevision, usersAtTime, withLaterProtection, type GapEnd, type UsersGap } from './users-at.js';

/** What the archive cannot know about a moment. The keys are always exact. */
export interface Uncertainty {
  readonly users: UsersGap | undefined;
  /** The users are exact and authentication is off, but it was enabled before the next write. */
  readonly isAuthEnabledNext: boolean;
  /** The leases that have keys, and whose TTL is unknown. */
  readonly leases: readonly LeaseId[];
  /** Leases without keys can be missing or extra. */
  readonly hasLeaseGap: boolean;
}

/** Yields the changes of a backup, and then the archived ones. */
export async function* continued(
  saved: AsyncIterable<ImportedChange>,
  range: ReplayRange,
): AsyncGenerator<ImportedChange> {
  // Before state version 14, nothing marks a backup of several groups, which lacks the changes of the revision that it names.
  let through = range.backup.revision - 1;
  for await (const change of saved) {
    through = Math.max(through, change.modRevision);
    yield change;
  }
  yield* changesAfter(range, through);
}

/** Continues a backup with the archived changes. */
export async function replayed(
  range: ReplayRange,
  usersChoice: GapEnd | undefined,
): Promise<{ readonly file: SavedFile; readonly uncertainty: Uncertainty }> {
  const { backup, revision, isTime } = range;
  const { auth, gap, isEnabledNext } = await (isTime
    ? usersAtTime(range)
    : usersAtRevision(range, usersChoice));
  const { leases, unknown, hasGap } = await leasesAt(range);
  const quotas = await quotasAt(range);
  const readChanges: SavedFile['readChanges'] = (use) =>
    backup.readChanges((saved) => use(continued(saved, range)));
  return {
    file: { ...backup, revision, auth: await withLaterProtection(auth, range), leases, quotas, readChanges },
    uncertainty: { users: gap, isAuthEnabledNext: isEnabledNext, leases: unknown, hasLeaseGap: hasGap },
  };
}
