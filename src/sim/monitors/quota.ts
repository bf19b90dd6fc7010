import type { Replica } from '../../replica/replica.js';
import { usedBytes } from '../../state/quotas/quota.js';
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
    replica.stateChanged.add(() => this.#observe(replica));
    monitorPrefixQuotas(replica.group.options.state, this.simulation);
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
