import type { ServiceBackend } from '../../replica/service-backend.js';
import type { CancelSignal } from '../../runtime/cancellation.js';
import type { Clock, Timer } from '../../runtime/clock.js';
import { noLeader } from './errors.js';

/** Running streams end after this many election timeouts without a leader, because reconnecting is expensive. */
const defaultToleratedTimeouts = 3;

/** Fails the calls of clients that would rather use another replica than one without a leader. */
export class LeaderRequirement {
  readonly #streams = new Set<() => void>();
  #timeouts = 0;
  #timer: Timer | undefined;

  constructor(
    private readonly backend: Pick<ServiceBackend, 'hasLeader' | 'electionTimeoutMs'>,
    private readonly clock: Clock,
    private readonly toleratedTimeouts = defaultToleratedTimeouts,
  ) {}

  /** @throws CallError if there is no leader */
  check(): void {
    if (!this.backend.hasLeader) throw noLeader();
  }

  /**
   * Checks now, and calls `end` if the leader is lost for long while the stream runs.
   * @param signal aborts at the end of the stream
   * @throws CallError if there is no leader
   */
  follow(signal: CancelSignal, end: (error: Error) => void): void {
    this.check();
    const onLost = () => end(noLeader());
    this.#streams.add(onLost);
    signal.addEventListener('abort', () => this.#streams.delete(onLost));
    this.#timer ??= this.#startTimer();
  }

  #startTimer(): Timer {
    return this.clock.timer(this.backend.electionTimeoutMs, () => {
      this.#timeouts = this.backend.hasLeader ? 0 : this.#timeouts + 1;
      if (this.#timeouts >= this.toleratedTimeouts) for (const end of this.#streams) end();
      this.#timer = this.#streams.size === 0 ? undefined : this.#startTimer();
    });
  }
}
