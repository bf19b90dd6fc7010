import type { Clock } from '../runtime/clock.js';

/** Converting this much JSON takes a few milliseconds. */
const turnBytes = 64 * 1024;

interface Part {
  readonly sinceMs: number;
  readonly bytes: number;
  readonly isEnded: () => boolean;
  readonly resolve: () => void;
}

/**
 * Limits the bytes of long requests that are read in one turn of the event loop, and leaves the rest to flow control. A request must be
 * converted before the queue can reject it, so a flood would otherwise leave no time for the admitted ones.
 */
export class BodyTurns {
  /** The oldest request is first, so that few are incomplete at a time. A stalled one has no part here, and delays no other. */
  #waiting: Part[] = [];

  constructor(private readonly clock: Clock) {}

  /** Resolves when a part may be processed, or its call has ended. @param sinceMs when its request began */
  wait(sinceMs: number, bytes: number, isEnded: () => boolean): Promise<void> {
    return new Promise((resolve) => {
      if (this.#waiting.length === 0) this.clock.timer(0, () => this.#runTurn());
      const index = this.#waiting.findLastIndex((part) => part.sinceMs <= sinceMs) + 1;
      this.#waiting.splice(index, 0, { sinceMs, bytes, isEnded, resolve });
    });
  }

  #runTurn(): void {
    const kept: Part[] = [];
    let bytes = 0;
    for (const part of this.#waiting) {
      if (part.isEnded()) part.resolve();
      else if (bytes >= turnBytes) kept.push(part);
      else {
        bytes += part.bytes;
        part.resolve();
      }
    }
    this.#waiting = kept;
    if (kept.length > 0) this.clock.timer(0, () => this.#runTurn());
  }
}
