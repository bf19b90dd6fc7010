import type { ServiceBackend } from '../../replica/service-backend.js';
import type { CancelSignal } from '../../runtime/cancellation.js';
import type { Timer } from '../../runtime/clock.js';
import type { PeriodicClock } from '../../runtime/sleep.js';
import { noLeader } from './errors.js';

/** Open streams tolerate this long without a leader, as in etcd, because a client such as Kubernetes then lists all keys again. */
const toleratedMs = 3000;
const minimumToleratedTimeouts = 3;

/** Fails the calls that require a leader while there is none: new ones at once, and open streams after some time. */
export class LeaderMonitor {
  readonly #streams = new Set<() => void>();
  readonly #toleratedTimeouts: number;
  /** The number of consecutive checks that found no leader. */
  #timeouts = 0;
  #timer: Timer | undefined;

  constructor(
    private readonly backend: Pick<ServiceBackend, 'hasLeader' | 'electionTimeoutMs'>,
    private readonly clock: PeriodicClock,
    toleratedTimeouts?: number,
  ) {
    this.#toleratedTimeouts =
      toleratedTimeouts ??
      Math.max(minimumToleratedTimeouts, Math.ceil(toleratedMs / backend.electionTimeoutMs));
  }

  /** @throws CallError if there is no leader */
  check(): void {
    if (!this.backend.hasLeader) throw noLeader();
  }

  /**
   * Calls `onLost` if there is no leader for long before `signal` aborts.
   * @throws CallError if there is no leader now, and no other stream waits for one
   */
  follow(signal: CancelSignal, onLost: () => void): void {
    // The streams of a failed leader arrive during the election, and get the time that the open ones have left.
    if (this.backend.hasLeader) this.#timeouts = 0;
    else if (this.#streams.size === 0 || this.#timeouts > this.#toleratedTimeouts) throw noLeader();
    this.#streams.add(onLost);
    signal.addEventListener('abort', () => this.#streams.delete(onLost));
    this.#timer ??= this.#startTimer();
  }

  #startTimer(): Timer {
    return this.clock.timer(this.backend.electionTimeoutMs, () => {
      this.#timeouts = this.backend.hasLeader ? 0 : this.#timeouts + 1;
      // The leader can have been lost just before the first of these checks.
      if (this.#timeouts > this.#toleratedTimeouts) for (const onLost of this.#streams) onLost();
      this.#timer = this.#streams.size === 0 ? undefined : this.#startTimer();
    });
  }
}
