import type { CancelSignal } from './cancellation.js';
import type { Clock } from './clock.js';
import { ReadExpired } from './table.js';

/** Longest time that a long list blocks the event loop. */
const sliceMs = 5;
/** Every paused task continues in the next turn of the event loop, so many of them share this time. */
const turnMs = 20;
/** Few, because each item can wait for a page of a state file. */
const itemsPerCheck = 16;

const pausedCounts = new WeakMap<Clock, number>();
const pausedAt = (clock: Clock): number => pausedCounts.get(clock) ?? 0;
const endOfSlice = (clock: Clock): number => clock.now() + Math.min(sliceMs, turnMs / (pausedAt(clock) + 1));

/** Divides long work, so that the replica can vote and answer others meanwhile. */
export class TimeSlices {
  readonly #clock: Clock;
  readonly #signal: CancelSignal | undefined;
  #endMs: number;
  #untilCheck = itemsPerCheck;

  /** @param signal ends a read at its next pause, with `ReadExpired` */
  constructor(clock: Clock, signal?: CancelSignal) {
    this.#signal = signal;
    this.#clock = clock;
    this.#endMs = endOfSlice(clock);
  }

  /** Must be called after each item, with its bytes if they can be many. */
  isOver(bytes = 0): boolean {
    this.#untilCheck -= 1 + (bytes >>> 10);
    if (this.#untilCheck > 0) return false;
    this.#untilCheck = itemsPerCheck;
    return this.#clock.now() >= this.#endMs;
  }

  /** Calls `visit` for each item, and yields to the event loop between the slices. */
  async forEach<Item>(items: Iterable<Item>, visit: (item: Item) => void): Promise<void> {
    for (const item of items) {
      visit(item);
      if (this.isOver()) await this.pause();
    }
  }

  /** Runs work that yields the bytes of each of its steps. */
  async run(work: Iterable<number>): Promise<void> {
    for (const bytes of work) if (this.isOver(bytes)) await this.pause();
  }

  /** Runs work that yields after each of its items, and returns its result. */
  async complete<Result>(work: Sliced<Result>): Promise<Result> {
    for (;;) {
      const step = work.next();
      if (step.done === true) return step.value;
      if (this.isOver()) await this.pause();
    }
  }

  /** Yields to the event loop, and begins the next slice. */
  async pause(): Promise<void> {
    const clock = this.#clock;
    pausedCounts.set(clock, pausedAt(clock) + 1);
    const pausedMs = clock.now();
    await clock.sleep(0);
    pausedCounts.set(clock, pausedAt(clock) - 1);
    if (this.#signal?.aborted === true) throw new ReadExpired('the read was cancelled');
    this.#endMs = this.endOfNextSlice(clock, pausedMs);
  }

  protected endOfNextSlice(clock: Clock, _pausedMs: number): number {
    return endOfSlice(clock);
  }
}

const reservedMsPerPauseMs = 1 / 3;
const longestReservedMs = 50;

/** For work on which all clients depend, such as a commit. It keeps a quarter of the time, however many requests run beside it. */
export class ReservedSlices extends TimeSlices {
  protected override endOfNextSlice(clock: Clock, pausedMs: number): number {
    const nowMs = clock.now();
    return nowMs + Math.min(longestReservedMs, Math.max(sliceMs, reservedMsPerPauseMs * (nowMs - pausedMs)));
  }
}

/** The work that one turn of the event loop may do. Unlike time, it is the same on every machine. */
export interface SliceLimits {
  /** One item is the work of writing or deleting a key, about 10 µs. */
  readonly items: number;
  readonly bytes: number;
  /** Time between two slices. Above 0 only in tests, so that more happens there. */
  readonly pauseMs: number;
}

export const defaultSliceLimits: SliceLimits = { items: 2048, bytes: 4 * 1024 * 1024, pauseMs: 0 };

/** Counts the work of the current slice. */
export class SliceBudget {
  #items = 0;
  #bytes = 0;

  constructor(readonly limits: SliceLimits) {}

  get items(): number {
    return this.#items;
  }

  get bytes(): number {
    return this.#bytes;
  }

  get isSpent(): boolean {
    return this.#items >= this.limits.items || this.#bytes >= this.limits.bytes;
  }

  spend(items: number, bytes: number): void {
    this.#items += items;
    this.#bytes += bytes;
  }

  /** Spends what another budget has counted. */
  add(other: SliceBudget): void {
    this.spend(other.#items, other.#bytes);
  }

  /** Begins the next slice. */
  renew(): void {
    this.#items = 0;
    this.#bytes = 0;
  }
}

/** Work that yields when its budget is spent. The caller renews the budget, and continues in a later turn. */
export type Sliced<Result> = Generator<void, Result, void>;

/** Completes work in this turn. It must have no budget, which nothing would renew. */
export function atOnce<Result>(work: Sliced<Result>): Result {
  for (;;) {
    const step = work.next();
    if (step.done === true) return step.value;
  }
}

/** The results of a search. Undefined stands for work that has found nothing, after which the caller can pause. */
export type Steps<Item> = Iterable<Item | undefined>;

export function* resultsOf<Item>(steps: Steps<Item>): Generator<Item> {
  for (const step of steps) if (step !== undefined) yield step;
}
