/**
 * Slows down the long unary requests of a connection, and nothing else on it. A new stream usually has a window for its whole request,
 * so it could not be stopped. When too many arrive, the initial window is therefore narrowed to one frame. Short requests still fit,
 * streaming calls get the difference back at once, and long requests get it one after the other.
 */

export const narrowWindowBytes = 16_384;
/** Of the requests that are received at the same time. It grows while nothing pauses them, so a distant client fills its link. */
const leastBudgetBytes = 2 * 2 ** 20;
const greatestBudgetBytes = 16 * 2 ** 20;

interface Upload {
  /** Gives the stream its usual window, if the initial one is narrow. */
  widen(): void;
}

export class Uploads {
  isNarrow = false;
  /** With the lengths of their messages. */
  readonly #receiving = new Map<Upload, number>();
  readonly #parked = new Map<Upload, number>();
  #receivingBytes = 0;
  #budgetBytes = leastBudgetBytes;
  #isPaused = false;
  #hasParked = false;

  /** @param announceWindow is called when `isNarrow` has changed */
  constructor(private readonly announceWindow: () => void) {}

  /** Records that a part of a message of this length has arrived. */
  add(upload: Upload, bytes: number): void {
    if (this.#receiving.has(upload) || this.#parked.has(upload)) return;
    this.#parked.set(upload, bytes);
    this.#admit();
    if (this.#parked.size === 0) return;
    this.#hasParked = true;
    this.#setNarrow(true);
  }

  /** Records that a message is complete, or that its call has ended. */
  delete(upload: Upload): void {
    const bytes = this.#receiving.get(upload) ?? 0;
    this.#receiving.delete(upload);
    this.#parked.delete(upload);
    this.#receivingBytes -= bytes;
    if (this.#isPaused || this.#parked.size === 0) return;
    this.#budgetBytes = Math.min(greatestBudgetBytes, this.#budgetBytes + bytes / 4);
    this.#admit();
  }

  pause(): void {
    this.#isPaused = true;
    this.#budgetBytes = leastBudgetBytes;
  }

  resume(): void {
    this.#isPaused = false;
    this.#admit();
  }

  /** Must be called about once a second. */
  check(): void {
    // A request that arrives slowly stops counting, so that it cannot block the others.
    for (const upload of this.#receiving.keys()) this.#receiving.set(upload, 0);
    this.#receivingBytes = 0;
    this.#admit();
    if (!this.#hasParked) {
      this.#budgetBytes = leastBudgetBytes;
      this.#setNarrow(false);
    }
    this.#hasParked = this.#parked.size > 0;
  }

  #admit(): void {
    for (const [upload, bytes] of this.#parked) {
      if (this.#isPaused || this.#receivingBytes >= this.#budgetBytes) return;
      this.#parked.delete(upload);
      this.#receiving.set(upload, bytes);
      this.#receivingBytes += bytes;
      upload.widen();
    }
  }

  #setNarrow(isNarrow: boolean): void {
    if (isNarrow === this.isNarrow) return;
    this.isNarrow = isNarrow;
    this.announceWindow();
    for (const upload of this.#receiving.keys()) upload.widen();
  }
}
