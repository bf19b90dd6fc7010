import type { Clock } from './clock.js';

/** No measured delay extends a timeout beyond this. */
export const patienceLimitMs = 2000;
/** On an overloaded machine, rare delays are several times as long as the usual ones. */
const delayFactor = 5;
/** Patience is halved after this time without a delay that needs more than half of it. */
const halvingMs = 10_000;

/**
 * How long a silent peer is waited for, given the delays of responses and timers that were measured recently. With fixed timeouts,
 * an overloaded machine would look like a failed one.
 */
export class Patience {
  readonly #clock: Pick<Clock, 'now'>;
  #peakMs = 0;
  #peakAtMs: number;

  constructor(clock: Pick<Clock, 'now'>) {
    this.#clock = clock;
    this.#peakAtMs = clock.now();
  }

  #currentMs(): number {
    return this.#peakMs / 2 ** Math.floor((this.#clock.now() - this.#peakAtMs) / halvingMs);
  }

  /** Records how long a response took, or how late a timer fired. */
  observeDelay(delayMs: number): void {
    const neededMs = Math.min(patienceLimitMs, delayFactor * delayMs);
    const currentMs = this.#currentMs();
    if (neededMs <= currentMs / 2) return;
    this.#peakMs = Math.max(currentMs, neededMs);
    this.#peakAtMs = this.#clock.now();
  }

  /** The timeout that applies now, in place of one that suffices on an idle machine. */
  extend(timeoutMs: number): number {
    return Math.max(timeoutMs, this.#currentMs());
  }
}
