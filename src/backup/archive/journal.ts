/**
 * Users and leases have no history, and change without a revision. The journal therefore watches the replica apply the log, and notes between
 * which revisions they change. It misses what arrives in a snapshot and what exceeds its limits, and a restore reports those gaps.
 */

import type { LeaseChange } from '../../../gen/synod/archive/v1/archive.js';
import type { Replica } from '../../replica/replica.js';
import { authBytes, type Auth } from '../../state/auth/auth.js';
import type { Lease, LeaseEvent } from '../../state/mvcc/leases.js';
import type { VersionedStore } from '../../state/mvcc/store.js';

export type JournalSource = Pick<Replica, 'administration' | 'versions' | 'stateChanged' | 'group' | 'view'>;

/** The store had these users both at `firstRevision` and at `lastRevision`. */
export interface UsersPeriod {
  readonly auth: Auth;
  readonly firstRevision: number;
  lastRevision: number;
}

const usersLimitBytes = 4 * 2 ** 20;
const periodBytes = 512;
const leaseChangesLimit = 50_000;

export class Journal {
  /** No change of a lease is missing for the revisions after this one. */
  leasesExactAfter = 0;
  leaseGaps = 0;
  #store: VersionedStore | undefined;
  #leaseChanges: LeaseChange[] = [];
  #endedPeriods: UsersPeriod[] = [];
  #endedPeriodsBytes = 0;
  #period: UsersPeriod | undefined;
  #hasBeenRead = false;

  constructor(readonly replica: JournalSource) {}

  /** Runs for as long as the replica does. */
  start(): void {
    this.replica.stateChanged.add(this.#onStateChanged);
    this.#onStateChanged();
  }

  /** What an earlier reader has taken may not have reached the archive. */
  beginReading(): void {
    if (this.#hasBeenRead) this.#noteLeaseGap();
    this.#hasBeenRead = true;
  }

  /** Returns the periods that have ended since the last call, and the present one. */
  takeUsers(): UsersPeriod[] {
    this.#endedPeriodsBytes = 0;
    return this.#endedPeriods.splice(0).concat(this.#period ?? []);
  }

  takeLeaseChanges(): LeaseChange[] {
    return this.#leaseChanges.splice(0);
  }

  readonly #onStateChanged = (): void => {
    const { versions, administration, group } = this.replica;
    if (versions !== this.#store) this.#watchLeases(versions);
    const { auth } = administration;
    const { revision } = versions;
    // The revision of group 1 does not show what other groups have written so far.
    if (group.hasLanes) {
      this.#endPeriod();
      return;
    }
    if (auth !== this.#period?.auth) this.#endPeriod();
    this.#period ??= { auth, firstRevision: revision, lastRevision: revision };
    this.#period.lastRevision = revision;
  };

  #endPeriod(): void {
    const period = this.#period;
    this.#period = undefined;
    if (period === undefined || this.#endedPeriodsBytes >= usersLimitBytes) return;
    this.#endedPeriods.push(period);
    this.#endedPeriodsBytes += periodBytes + authBytes(period.auth);
  }

  #watchLeases(store: VersionedStore): void {
    this.#store?.leases.grantedOrRemoved.remove(this.#onLease);
    this.#store = store;
    store.leases.grantedOrRemoved.add(this.#onLease);
    this.#noteLeaseGap();
  }

  readonly #onLease = ({ id, ttlSeconds }: Lease, event: LeaseEvent): void => {
    if (this.#leaseChanges.length >= leaseChangesLimit) this.#noteLeaseGap();
    const revision = this.#store?.revision ?? 0;
    const fromRevision = event === 'removed-with-keys' ? revision : revision + 1;
    this.#leaseChanges.push({ id, ttlSeconds, fromRevision, hasEnded: event !== 'granted' });
  };

  #noteLeaseGap(): void {
    this.leaseGaps += 1;
    // The next frame lists all leases, and changes from before the gap would contradict that list.
    this.#leaseChanges = [];
    this.leasesExactAfter = this.#store?.revision ?? 0;
  }
}
