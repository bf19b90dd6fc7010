/**
 * A replica can have contact with a majority and still serve no read, for example if its link is slower than the writes of the cluster.
 * Only a read shows that. The probe therefore passes the read barrier regularly, which includes applying the log up to its index (R7).
 *
 * All health checks share the result, so their number adds no load. The probe bypasses the request queue, so a client that fills the
 * queue cannot fail it. A barrier would keep an idle cluster awake, so the probe needs none while the log is as at the last one, and all peers respond.
 */
import type { Slot } from '../../replicated-log/ids.js';
import { anySignal } from '../../runtime/abort.js';
import { Cancellation, type CancelSignal } from '../../runtime/cancellation.js';
import type { Clock } from '../../runtime/clock.js';

export interface ReadProbeOptions {
  readonly readBarrier: (signal: CancelSignal) => Promise<void>;
  /** Whether the replica meets the other conditions for serving. Without them, a barrier would add nothing. */
  readonly isDue: () => boolean;
  /** The last slot, while all peers respond and the whole log is applied. Default: never. */
  readonly settledSlot?: () => Slot | undefined;
  /** 0 for an engine without elections. */
  readonly electionTimeoutMs: number;
  readonly clock: Clock;
  readonly closing: CancelSignal;
}

/** The pause after a barrier that has passed. */
const intervalMs = 1000;
/** The pause otherwise. It delays the readiness after a start or an outage. */
const retryMs = 10;
/** As in etcd's health check, a read may take this long plus two election timeouts. */
const baseTimeoutMs = 5000;

export class ReadProbe {
  readonly #options: ReadProbeOptions;
  readonly #timeoutMs: number;
  #isStarted = false;
  #passedMs = -Infinity;
  /** Whether a barrier has timed out since the last one that passed. */
  #hasTimedOut = false;
  /** The settled slot at which the last barrier began, if it has passed. */
  #passedSlot: Slot | undefined;

  constructor(options: ReadProbeOptions) {
    this.#options = options;
    this.#timeoutMs = baseTimeoutMs + 2 * options.electionTimeoutMs;
  }

  /** Probes until the replica closes. Every server calls this; the simulator does not, because it has no health checks. */
  start(): void {
    this.#isStarted = true;
    void this.#run();
  }

  /** Why the replica does not count as serving reads; empty if it does, or if the probe was not started. */
  get trouble(): string {
    if (this.#hasTimedOut) return `linearizable reads take longer than ${this.#timeoutMs / 1000} s`;
    const ageMs = this.#options.clock.now() - this.#passedMs;
    if (!this.#isStarted || ageMs <= intervalMs + this.#timeoutMs) return '';
    return 'no linearizable read has completed recently';
  }

  async #run(): Promise<void> {
    const { isDue, clock, closing } = this.#options;
    while (!closing.aborted) {
      const hasPassed = isDue() && (await this.#passBarrier());
      await clock.sleep(hasPassed ? intervalMs : retryMs, closing);
    }
  }

  /** Returns whether the barrier has passed in time. */
  async #passBarrier(): Promise<boolean> {
    const { readBarrier, settledSlot, clock, closing } = this.#options;
    const slot = settledSlot?.();
    if (slot !== undefined && slot === this.#passedSlot) {
      this.#passedMs = clock.now();
      return true;
    }
    this.#passedSlot = undefined;
    const deadline = new Cancellation();
    const timer = clock.timer(this.#timeoutMs, () => deadline.abort());
    const either = anySignal(deadline, closing);
    try {
      await readBarrier(either.signal);
      this.#passedMs = clock.now();
      this.#passedSlot = slot;
      this.#hasTimedOut = false;
      return true;
    } catch {
      this.#hasTimedOut ||= deadline.aborted;
      return false;
    } finally {
      timer.cancel();
      either.release();
    }
  }
}
