import type { Clock } from '../../runtime/clock.js';

/** Prepare, Accept and Decide, and a margin. */
const callsPerRound = 4;
/** Small values are cheap to send again, so they get little time even if calls are slow. */
const limitMsPerByte = 1000 / 2 ** 20;
/** Bounds the wait for a proposer that has failed. */
const limitMs = 2000;
const periodMs = 2000;
const pauseLimitMs = 1000;

/** The highest sample of this period and the previous one. */
class RecentMaximum {
  #period = -Infinity;
  #current = 0;
  #previous = 0;

  constructor(private readonly clock: Clock) {}

  get value(): number {
    this.#advance();
    return Math.max(this.#current, this.#previous);
  }

  add(sample: number): void {
    this.#advance();
    this.#current = Math.max(this.#current, sample);
  }

  #advance(): void {
    const period = Math.floor(this.clock.now() / periodMs);
    if (period === this.#period) return;
    this.#previous = period === this.#period + 1 ? this.#current : 0;
    this.#current = 0;
    this.#period = period;
  }
}

/**
 * Estimates how long large values can delay the round of another proposer. Interrupting such a round sends its value again in each
 * promise and Accept. On a slow link, that delays the other rounds until they are interrupted too.
 */
export class TransitTime {
  /** Of the values that any replica proposes. */
  readonly valueBytes: RecentMaximum;
  /** Of the responses to Prepare and Accept. */
  readonly responseMs: RecentMaximum;
  #partMs = -Infinity;

  constructor(private readonly clock: Clock) {
    this.valueBytes = new RecentMaximum(clock);
    this.responseMs = new RecentMaximum(clock);
  }

  /** Records that a part of a value has arrived over a slow link. */
  onPartOfValue(): void {
    this.#partMs = this.clock.now();
  }

  /** Whether another proposer is still sending a value. Its slot is unknown until the message is complete. */
  get isValueArriving(): boolean {
    return this.clock.now() - this.#partMs < pauseLimitMs;
  }

  get ms(): number {
    const roundMs = callsPerRound * this.responseMs.value;
    return Math.floor(Math.min(roundMs, limitMsPerByte * this.valueBytes.value, limitMs));
  }
}
