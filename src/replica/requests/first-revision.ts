/**
 * The members of a restored cluster are restored one by one, and must begin with equal states. So the restore cannot read the clock for
 * them. It marks the state as provisional, and the members agree on their first revision through the log; see clock-revision.ts.
 * No request runs before that.
 */

import type { ReplicatedLog } from '../../replicated-log/replicated-log.js';
import type { CancelSignal } from '../../runtime/cancellation.js';
import type { Clock } from '../../runtime/clock.js';
import type { Logger } from '../../runtime/logger.js';
import { isProvisional } from '../../state/administration.js';
import { encodeCommand } from '../../state/parts/command.js';
import type { KeyValueStateMachine } from '../../state/machine.js';
import { clockProblem, revisionAt } from '../clock-revision.js';
import type { MajorityClock } from '../majority-clock.js';
import { clocksUnknown, outsideCluster } from './call-errors.js';

const retryMs = 20;

export class FirstRevision {
  constructor(
    private readonly state: Pick<KeyValueStateMachine, 'administration'>,
    private readonly log: Pick<ReplicatedLog<unknown>, 'propose'>,
    private readonly majorityClock: Pick<MajorityClock, 'agreedMs' | 'trouble'>,
    private readonly settings: { readonly clock: Clock; readonly logger: Logger },
    private readonly isForming: () => boolean,
  ) {}

  get isPending(): boolean {
    return isProvisional(this.state.administration);
  }

  /** The seat that has restored is the only voter at first, and its clock alone must not decide. */
  get awaitsSeats(): boolean {
    return this.isPending && this.isForming();
  }

  /** Why this replica cannot propose the revision that is pending; empty if it can, or if none is. */
  get trouble(): string {
    if (!this.isPending || this.awaitsSeats) return '';
    const timeMs = this.majorityClock.agreedMs();
    return timeMs === undefined ? this.majorityClock.trouble : (this.#problemAt(timeMs) ?? '');
  }

  /** Resolves when the revision is agreed. Only the first of several proposals has an effect. @throws CallError, LogError */
  async propose(signal: CancelSignal): Promise<void> {
    const timeMs = this.awaitsSeats ? undefined : this.majorityClock.agreedMs();
    if (timeMs === undefined) throw this.trouble === '' ? clocksUnknown() : outsideCluster(this.trouble);
    const problem = this.#problemAt(timeMs);
    if (problem !== undefined) throw outsideCluster(problem);
    await this.log.propose({
      command: encodeCommand({ kind: 'first-revision', revision: revisionAt(timeMs) }),
      signal,
    });
  }

  /** Proposes until the revision is agreed, so that the cluster becomes ready without a request. */
  async run(canPropose: () => boolean, closing: CancelSignal): Promise<void> {
    const { clock, logger } = this.settings;
    let hasLogged = false;
    while (!closing.aborted && this.isPending) {
      const { trouble } = this;
      if (trouble !== '' && !hasLogged) logger.error('clock-refused', trouble);
      hasLogged ||= trouble !== '';
      // Only a leader proposes in some engines.
      if (canPropose()) await this.propose(closing).catch(() => undefined);
      await clock.sleep(retryMs, closing);
    }
  }

  #problemAt(timeMs: number): string | undefined {
    return clockProblem(timeMs, this.state.administration.origin?.revision ?? 0);
  }
}
