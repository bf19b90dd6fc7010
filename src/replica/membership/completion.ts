/**
 * Operators destroy a machine as soon as the call that removed it has returned. A change that is only accepted still needs the former
 * voters: they decide the slots up to its epoch, and may be the only ones that have them on disk. A call therefore returns only after
 * its change is settled (R18).
 *
 * A replica that the change removes often never applies the command that settles it, because the others stop sending to it. It learns of
 * its removal from their refusals instead, and responds while it shuts down.
 */
import type { Slot } from '../../replicated-log/ids.js';
import { isSettled, latestEpoch, type Epoch, type Membership } from '../../replicated-log/membership.js';
import type { PeerRegistry } from '../../replicated-log/peer-registry.js';
import { anySignal } from '../../runtime/abort.js';
import type { CancelSignal } from '../../runtime/cancellation.js';
import type { Clock } from '../../runtime/clock.js';

const pollMs = 20;

export interface CompletionOptions {
  readonly registry: PeerRegistry;
  readonly membership: () => Membership;
  /** Replicas that have applied this slot know the present members. */
  readonly changedAt: () => Slot;
  /** Whether this replica has stopped because the cluster has removed it. */
  readonly isRemoved: () => boolean;
  /** A replica without contact for longer than this is silent. */
  readonly silentAfterMs: number;
  readonly clock: Clock;
  readonly closing: CancelSignal;
}

/** Waits for the effects of a change of the members. Each wait ends early if its signal aborts or the replica closes. */
export class Completion {
  readonly #options: CompletionOptions;

  constructor(options: CompletionOptions) {
    this.#options = options;
  }

  /**
   * Returns whether the epoch is settled. A later change proves that, and so does the removal of this replica.
   * @param leavesAtOnce whether the change removes this replica as a learner, whose removal precedes the end of the change
   */
  settled(epoch: Epoch, leavesAtOnce: boolean, signal: CancelSignal): Promise<boolean> {
    const { membership, isRemoved } = this.#options;
    const isOver = (): boolean =>
      isSettled(membership()) ||
      latestEpoch(membership()).number > epoch.number ||
      (isRemoved() && !leavesAtOnce);
    return this.#until(isOver, Infinity, signal);
  }

  /** Returns whether this replica learns of its removal within a few Hellos. */
  removed(signal: CancelSignal): Promise<boolean> {
    const { isRemoved, silentAfterMs } = this.#options;
    return this.#until(isRemoved, 2 * silentAfterMs, signal);
  }

  /** Gives the peers a moment to learn the present members, because the client may send its next request to any of them. */
  async spread(signal: CancelSignal): Promise<void> {
    const { registry, changedAt, silentAfterMs } = this.#options;
    const slot = changedAt();
    const isInformed = (): boolean =>
      registry
        .activeReplicas(silentAfterMs)
        .every((id) => id === registry.me || (registry.peer(id).decidedThrough ?? -1) >= slot);
    await this.#until(isInformed, silentAfterMs, signal);
  }

  async #until(condition: () => boolean, limitMs: number, signal: CancelSignal): Promise<boolean> {
    const { clock, closing } = this.#options;
    const endMs = clock.now() + limitMs;
    const either = anySignal(signal, closing);
    while (!condition() && !either.signal.aborted && clock.now() < endMs)
      await clock.sleep(pollMs, either.signal);
    either.release();
    return condition();
  }
}
