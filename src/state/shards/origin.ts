// A cluster that replaces a lost group deletes most of its data, so it must prove that this data is only a copy (S22). A snapshot
// names its cluster, and a restore records that name with the counters of the new state. Every change by a client raises one of these
// counters, so the path of a write needs no flag. Leases expire without any client, and therefore move the record along.

import type { Administration } from '../administration.js';
import type { Auth } from '../auth/auth.js';
import { backupProblem } from './holdings.js';
import type { DataOrigin, Sharding } from '../messages/shards.js';

export interface StoreCounts {
  readonly revision: number;
  readonly keyCount: number;
  readonly leases: { readonly size: number; view(): { readonly lastRenewal: number } };
}

export const isEmpty = ({ users, roles }: Auth, { keyCount, leases }: StoreCounts): boolean =>
  keyCount + leases.size + users.size + roles.size === 0;

const authChangesOf = ({ auth, fence }: Administration): number => auth.revision + fence;

/** Records a restore. @param sharding and `clusterId` are those of the saved state */
export const withOrigin = (
  restored: Administration,
  store: StoreCounts,
  sharding: Sharding | undefined,
  clusterId: string | undefined,
): Administration => ({
  ...restored,
  origin: {
    clusterId: sharding?.rootClusterId ?? clusterId ?? '',
    group: backupProblem(sharding, 'synod') === undefined ? undefined : sharding?.group,
    revision: store.revision,
    lastRenewal: store.leases.view().lastRenewal,
    authChanges: authChangesOf(restored),
  },
});

/** Whether no client has changed a key, a lease or a user since the restore. */
export const isUntouched = (
  origin: DataOrigin,
  administration: Administration,
  store: StoreCounts,
): boolean =>
  origin.revision === store.revision &&
  origin.lastRenewal === store.leases.view().lastRenewal &&
  origin.authChanges === authChangesOf(administration);

/** Excuses the revision at which the expiry of a lease has deleted keys. */
export function withExpiry(before: Administration, fromRevision: number, toRevision: number): Administration {
  const { origin } = before;
  return origin?.revision === fromRevision
    ? { ...before, origin: { ...origin, revision: toRevision } }
    : before;
}

/** Excuses a change of the users that a replica has made by itself. */
export function withOwnAuthChange(before: Administration, after: Administration): Administration {
  const { origin } = before;
  return after !== before && origin?.authChanges === authChangesOf(before)
    ? { ...after, origin: { ...origin, authChanges: authChangesOf(after) } }
    : after;
}
