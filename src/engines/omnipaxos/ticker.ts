import type { Clock, Timer } from '../../runtime/clock.js';
import type { Random } from '../../runtime/random.js';
import type { PeriodicClock } from '../../runtime/sleep.js';

export interface TickerOptions {
  readonly clock: Clock;
  /** Can postpone the ticks. Default: nothing does. */
  readonly sleep?: PeriodicClock | undefined;
  /** Randomizes the first tick, so that replicas started together do not tick together. */
  readonly random: Random;
  readonly intervalMs: number;
  /** Called after the messages that arrived before the tick. @param stallMs how late the tick is */
  readonly tick: (stallMs: number) => void;
}

/** Ticks at a fixed interval, and measures the stalls of this process. */
export class Ticker {
  readonly #options: TickerOptions;
  #timer: Timer | undefined;
  #soonTimer: Timer | undefined;
  #longestStallMs = 0;
  #closed = false;

  constructor(options: TickerOptions) {
    this.#options = options;
  }

  /** The longest delay of a tick. */
  get longestStallMs(): number {
    return this.#longestStallMs;
  }

  start(): void {
    const { random, intervalMs } = this.#options;
    this.#tickIn(random.between(0, 1) * intervalMs);
  }

  /** Calls `run` with its delay at a random moment within one interval, unless an earlier call is still due. */
  soon(run: (delayMs: number) => void): void {
    const { clock, random, intervalMs } = this.#options;
    if (this.#soonTimer !== undefined) return;
    const waitMs = random.between(0, intervalMs);
    const dueMs = clock.now() + waitMs;
    this.#soonTimer = clock.timer(waitMs, () => {
      this.#soonTimer = undefined;
      run(clock.now() - dueMs);
    });
  }

  close(): void {
    this.#closed = true;
    this.#soonTimer?.cancel();
    this.#timer?.cancel();
  }

  #tickIn(ms: number): void {
    if (this.#closed) return;
    const { clock, sleep = clock, intervalMs, tick } = this.#options;
    const dueMs = clock.now() + ms;
    this.#timer = sleep.timer(ms, (sleptMs = 0) => {
      const stallMs = clock.now() - dueMs - sleptMs;
      this.#longestStallMs = Math.max(this.#longestStallMs, stallMs);
      // Messages that arrived during the stall are handled before the tick.
      this.#timer = clock.timer(0, () => {
        this.#tickIn(intervalMs - (stallMs % intervalMs));
        tick(stallMs);
      });
    });
  }
}
