import type { Clock } from '../runtime/clock.js';

/**
 * The time by which files are deleted. A clock can be far ahead for a while, as after a boot, and a deletion cannot be taken back. The
 * clock at the start, and each step forward, therefore count only after they have lasted for `holdMs`.
 */
export class SettledTime {
  /** The offsets are those of the Unix time from the monotonic clock. */
  #settledOffsetMs = -Infinity;
  #recentOffsetMs = -Infinity;
  /** When the clock last stepped by more than `holdMs`. */
  #steppedAtMs = 0;

  constructor(
    private readonly clock: Clock,
    private readonly unixTimeMs: () => number,
    private readonly holdMs: number,
  ) {}

  /** Returns -Infinity until the clock has settled for the first time. */
  now(): number {
    const monotonicMs = this.clock.now();
    const offsetMs = this.unixTimeMs() - monotonicMs;
    if (Math.abs(offsetMs - this.#recentOffsetMs) > this.holdMs) this.#steppedAtMs = monotonicMs;
    this.#recentOffsetMs = offsetMs;
    if (monotonicMs - this.#steppedAtMs >= this.holdMs) this.#settledOffsetMs = offsetMs;
    return monotonicMs + Math.min(offsetMs, this.#settledOffsetMs);
  }
}
