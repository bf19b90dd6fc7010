import type { Clock } from './clock.js';

/** Longest time that a long list blocks the event loop. */
const sliceMs = 5;
const itemsPerCheck = 256;

/** Divides long work, so that the replica can vote and answer others meanwhile. */
export class TimeSlices {
  readonly #clock: Clock;
  #endMs: number;
  #untilCheck = itemsPerCheck;

  constructor(clock: Clock) {
    this.#clock = clock;
    this.#endMs = clock.now() + sliceMs;
  }

  /** Must be called after each item. */
  isOver(): boolean {
    this.#untilCheck -= 1;
    if (this.#untilCheck > 0) return false;
    this.#untilCheck = itemsPerCheck;
    return this.#clock.now() >= this.#endMs;
  }

  /** Calls `visit` for each item, and yields to the event loop between the slices. */
  async forEach<Item>(items: Iterable<Item>, visit: (item: Item) => void): Promise<void> {
    for (const item of items) {
      visit(item);
      if (!this.isOver()) continue;
      await this.#clock.sleep(0);
      this.#endMs = this.#clock.now() + sliceMs;
    }
  }
}
