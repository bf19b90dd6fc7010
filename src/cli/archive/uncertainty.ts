import type { Moment } from '../../backup/archive/archive.js';
import type { UsersGap } from '../../backup/archive/users-at.js';
import { unknownLeaseTtlSeconds } from '../../bootstrap/defaults.js';
import { counted } from '../format.js';

const namedLeasesLimit = 10;

const stateText = (isEnabled: boolean): string => (isEnabled ? 'on' : 'off');

export function usersGapText({ wasEnabled: { earlier, later } }: UsersGap, revision: number): string {
  const ends =
    later === undefined
      ? `the archive ends within a gap in its record of them. Authentication was ${stateText(earlier)} before the gap`
      : `they changed during a gap in the archive's record of them. Authentication was ${stateText(earlier)} before the gap, and ${stateText(later)} after it`;
  return `the users and roles at revision ${revision} are uncertain, because ${ends}`;
}

function leasesText(ids: readonly string[]): string {
  const names = ids.slice(0, namedLeasesLimit).map((id) => BigInt(id).toString(16));
  if (ids.length > names.length) names.push('…');
  return (
    `the archive lacks the TTL of ${counted(ids.length, 'lease')} with keys (hexadecimal ids: ${names.join(', ')}). ` +
    `Each gets a TTL of ${unknownLeaseTtlSeconds} seconds; revoke it if its owner is gone`
  );
}

/** Says what a restore of a moment cannot know. */
export function uncertaintyWarnings({ uncertainty, revision }: Moment): string[] {
  const { users, leases, hasLeaseGap, isAuthEnabledNext } = uncertainty;
  const warnings: string[] = [];
  if (users !== undefined)
    warnings.push(`${usersGapText(users, revision)}. The restore has the ${users.taken} users; check them`);
  if (isAuthEnabledNext)
    warnings.push(
      `authentication is off, as it was when revision ${revision} was written. It was enabled before the next write, which --at with a later time includes`,
    );
  if (leases.length > 0) warnings.push(leasesText(leases));
  if (hasLeaseGap)
    warnings.push(
      `the archiving replica was absent or behind at revision ${revision}, so leases without keys may be missing or extra, and a lease id that was granted twice may have the other TTL`,
    );
  return warnings;
}
