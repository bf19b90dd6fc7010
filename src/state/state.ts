/**
 * The data of the replicated state. The parts in parts/ change it, and only while the state machine applies a slot or installs a
 * snapshot. Every field is covered by the digest and stored in snapshots (R13).
 */

import type { Membership } from '../replicated-log/membership.js';
import { initialAdministration } from './administration.js';
import { Store } from './upgrade/store.js';
import {
  historyLimitsOf,
  foundersOf,
  usedHistoryLimitOf,
  type KeyValueStateOptions,
} from './machine-options.js';
import { whileQuotaAllows } from './mvcc/history.js';
import { lastRevision } from './mvcc/lanes.js';
import { emptyStore } from './mvcc/store.js';
import type { Admission } from './mvcc/transaction.js';
import {
  newLimits,
  hasAlarm,
  exceedsQuota,
  roomForHistory,
  usedBytes,
  entryBytes,
  type ClusterLimits,
} from './quotas/quota.js';
import { QuotaMeter } from './quotas/meter.js';
import { RecentRequests } from './sessions/recent-requests.js';
import { Sessions } from './sessions/sessions.js';
import type { StateStore } from './texts/text-store.js';
import { VersionedTexts } from './texts/versioned-texts.js';
import { stateVersionOf, stateVersions, type StateVersion } from './versions.js';

export class State {
  version: StateVersion;
  store: StateStore;
  sessions: Sessions;
  requests = new RecentRequests();
  membership: Membership;
  /** Undefined before state version 6. */
  limits: ClusterLimits | undefined;
  administration = initialAdministration;
  readonly meter = new QuotaMeter();

  constructor(readonly options: KeyValueStateOptions) {
    this.version = stateVersionOf(options.initialStateVersion ?? stateVersions.maximum);
    this.store = this.version.hasVersionedStore
      ? new VersionedTexts(emptyStore(historyLimitsOf(options)))
      : new Store();
    this.sessions = new Sessions(options.sessionParameters);
    this.membership = foundersOf(options);
    this.limits = this.version.hasLimits ? newLimits : undefined;
  }

  get usedHistoryLimitBytes(): number {
    return usedHistoryLimitOf(this.options, this.limits?.historyBytes ?? 0);
  }

  /** Whether no command has lengthened the history yet; see `usedHistoryLimitBytes`. */
  get hasShortHistory(): boolean {
    return this.store.versions.limits.historyBytes < this.usedHistoryLimitBytes;
  }

  /** The size above which the oldest history is dropped now. A compaction never leaves less room than a new store has. */
  get historyLimitBytes(): number {
    const { versions } = this.store;
    if (versions.limits.historyBytes !== whileQuotaAllows) return versions.limits.historyBytes;
    return Math.max(
      this.usedHistoryLimitBytes,
      roomForHistory(this.limits ?? newLimits, usedBytes(versions)),
    );
  }

  /** Raises the alarm if the quota is the cause of a refusal. */
  readonly admits: Admission = (entries, bytes) => {
    const { limits } = this;
    const { versions } = this.store;
    if (limits === undefined) return true;
    if (hasAlarm(limits) || versions.revision > lastRevision) return false;
    if (!exceedsQuota(limits, usedBytes(versions) + entries * entryBytes + bytes)) return true;
    this.limits = { ...limits, isFull: true };
    return false;
  };
}
