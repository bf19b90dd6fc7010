/**
 * Long lists that all ran at once would all finish late, so they take turns. The length of a list is unknown until it is read. Each one
 * therefore starts at once, and asks for a place when it has proved long. If there is none, it drops what it has read, waits, and starts
 * again. It keeps its place while it is sent, but only for a limited time, so nothing that it waits for can stop the other lists.
 */
import type { Clock, Timer } from '../../runtime/clock.js';
import { defaultSliceLimits, SliceBudget } from '../../runtime/time-slices.js';
import type { ReadMeter } from '../../state/reads/long-reads.js';
import type { Origin } from './origin.js';
import { turnCost } from './fair-order.js';
import type { Lane, Place } from './lane.js';

const placeLimitMs = 5000;
const checkIntervalMs = 250;
/** A list whose client takes less in one interval continues without its place. */
const leastBytesPerCheck = 2 ** 20;

/** Created once, because the frames of a stack would keep what the list has read. */
export const noPlace = new Error('other long lists are running');

export class ListTurn implements ReadMeter {
  readonly #work = new SliceBudget(defaultSliceLimits);
  #wasAdmitted = false;
  #place: Place | undefined;
  #timer: Timer | undefined;
  /** Since the last check; undefined until there is a response. */
  #sentBytes: number | undefined;

  constructor(
    private readonly lane: Lane,
    private readonly clock: Clock,
    private readonly origin: Origin,
  ) {}

  /** @throws `noPlace`, after which the list must `wait` */
  count(bytes: number): void {
    this.#work.spend(1, bytes);
    if (!this.#work.isSpent || this.#wasAdmitted) return;
    const place = this.lane.tryStart(this.origin, turnCost);
    if (place === undefined) throw noPlace;
    this.#hold(place);
  }

  /** @throws CallError */
  async wait(): Promise<void> {
    const { lane, origin } = this;
    this.#hold(lane.tryStart(origin, turnCost) ?? (await lane.wait(origin, turnCost, 0)));
  }

  sending(parts: Iterable<Uint8Array>): Iterable<Uint8Array> {
    if (this.#place === undefined) return parts;
    // The current interval may be almost over.
    this.#sentBytes = leastBytesPerCheck;
    return this.#send(parts);
  }

  /** Frees the place. The list may continue without one. */
  readonly end = (): void => {
    const place = this.#place;
    if (place === undefined) return;
    this.#place = undefined;
    this.#timer?.cancel();
    this.origin.signal.removeEventListener('abort', this.end);
    this.lane.end(place, true);
  };

  *#send(parts: Iterable<Uint8Array>): Generator<Uint8Array> {
    try {
      for (const part of parts) {
        this.#sentBytes = (this.#sentBytes ?? 0) + part.length;
        yield part;
      }
    } finally {
      this.end();
    }
  }

  #hold(place: Place): void {
    this.#wasAdmitted = true;
    this.#place = place;
    this.origin.signal.addEventListener('abort', this.end);
    this.#checkLater(place.startMs + placeLimitMs);
  }

  #checkLater(endMs: number): void {
    this.#timer = this.clock.timer(checkIntervalMs, () => {
      const isSlow = this.#sentBytes !== undefined && this.#sentBytes < leastBytesPerCheck;
      this.#sentBytes &&= 0;
      if (isSlow || this.clock.now() >= endMs) this.end();
      else this.#checkLater(endMs);
    });
  }
}
