import type { Replica } from '../../replica/replica.js';
import type { KeyValueStateMachine } from '../../state/machine.js';
import { untilCompacted, whileQuotaAllows } from '../../state/mvcc/history.js';
import { usedBytes } from '../../state/quotas/quota.js';
import { isLeaving } from '../../state/shards/holdings.js';
import type { Simulation } from '../core/simulation.js';
import { monitorPrefixQuotas } from './prefix-quotas.js';

/** A PutHash is admitted with the length of its argument, and the hash that it stores can be longer. */
const hashBytes = 10;

/** Checks that the state does not grow beyond a quota that never changes. It can have been larger when the quota was set. */
export class QuotaMonitor {
  #limitBytes: number | undefined;
  #hasSeenAlarm = false;

  constructor(private readonly simulation: Pick<Simulation, 'reportViolation' | 'counters'>) {}

  /** Must be called with each replica when it starts. */
  follow(replica: Replica): void {
    const { state } = replica.group.options;
    replica.stateChanged.add(() => {
      this.#observe(replica);
      this.#observeHistory(state);
    });
    monitorPrefixQuotas(state, this.simulation);
  }

  /** A history that a client has compacted, and that no member keeps, neither counts against the quota nor grows without a bound. */
  #observeHistory(state: KeyValueStateMachine): void {
    const { version, limits, versions, administration, historyLimitBytes } = state;
    const isKept = limits.historyBytes === 0 || limits.historyBytes === untilCompacted;
    if (!version.trimsBeforeQuota || isKept || versions.limits.historyBytes < whileQuotaAllows) return;
    if (versions.historyQuotaBytes > 0) {
      const message = `${versions.historyQuotaBytes} bytes of history count against the quota`;
      this.simulation.reportViolation('history that no member keeps raises no alarm', message);
    }
    // A move holds the history that it copies.
    if (administration.sharding?.holdings.some(isLeaving) === true) return;
    // The last chunk stays, even if it is large.
    if (versions.historyBytes > historyLimitBytes && versions.view().borders().length > 1) {
      const message = `the history has ${versions.historyBytes} bytes; its limit is ${historyLimitBytes}`;
      this.simulation.reportViolation('history that no member keeps is trimmed', message);
    }
  }

  #observe({ space: { limits }, versions }: Replica): void {
    if (limits.quotaBytes === 0) return;
    // Deletions are never rejected, and lengthen the history.
    const used = usedBytes(versions) - versions.historyQuotaBytes;
    this.#limitBytes ??= Math.max(limits.quotaBytes + hashBytes, used);
    if (used > this.#limitBytes) {
      const message = `the state has ${used} bytes; the quota is ${limits.quotaBytes}`;
      this.simulation.reportViolation('the state stays within the quota', message);
    }
    if (limits.isFull && !this.#hasSeenAlarm) this.simulation.counters.add('quotas reached');
    this.#hasSeenAlarm ||= limits.isFull;
  }
}
