import { lastRevision } from './mvcc/lanes.js';
import type { VersionedStore } from './mvcc/store.js';
import type { Admission } from './mvcc/transaction.js';
import { afterFreeing, entryBytes, exceedsQuota, hasAlarm, usedBytes, type ClusterLimits } from './quota.js';

/** Holds the limits of a state, and raises and clears the alarm of its quota while commands are applied. */
export class QuotaGuard {
  /** Undefined before state version 6. */
  limits: ClusterLimits | undefined;

  constructor(private readonly state: { readonly versions: VersionedStore | undefined }) {}

  /** To be read before a command, and passed to `clearAlarm` after it. */
  get usedWhileFull(): number {
    return this.limits?.isFull === true ? usedBytes(this.state.versions) : 0;
  }

  clearAlarm(usedBefore: number): void {
    if (this.limits?.isFull !== true) return;
    const used = usedBytes(this.state.versions);
    if (used < usedBefore) this.limits = afterFreeing(this.limits, used);
  }

  /** As `admits`, without raising the alarm. */
  readonly hasRoom: Admission = (entries, bytes) => {
    const { limits } = this;
    const isAdmitted = this.admits(entries, bytes);
    this.limits = limits;
    return isAdmitted;
  };

  /** Raises the alarm if the quota is the cause of a refusal. */
  readonly admits: Admission = (entries, bytes) => {
    const { limits } = this;
    if (limits === undefined) return true;
    if (hasAlarm(limits)) return false;
    if ((this.state.versions?.revision ?? 0) > lastRevision) return false;
    if (!exceedsQuota(limits, usedBytes(this.state.versions) + entries * entryBytes + bytes)) return true;
    this.limits = { ...limits, isFull: true };
    return false;
  };
}
