/**
 * What a replica has received from other groups stays in its memory until the client takes it. Each call that holds more than a short
 * response therefore has a share of a pool. A call that finds no room gives up its share, waits, and reads again. It never waits while it
 * holds a part of the same memory, so calls cannot block each other for good (S29).
 */
import { Cancellation, type CancelSignal } from '../../runtime/cancellation.js';
import type { Clock } from '../../runtime/clock.js';
import type { MemoryPlan } from '../../runtime/memory-plan.js';
import { ReadExpired } from '../../runtime/table.js';
import { WaitingPool, type PoolHolder } from '../../runtime/waiting-pool.js';
import { GroupUnavailable } from './errors.js';

/** The server counts this much for each response that waits for its client, so a shorter one needs no share. */
export const shortResponseBytes = 16 * 1024;

/** A call must wait for a share of this size, and start again. */
export class NoRoom extends Error {
  constructor(readonly neededBytes: number) {
    super('other responses hold the memory');
    this.name = 'NoRoom';
    // The frames of a stack refer to their objects, and would keep what the request has read while it waits.
    this.stack = this.message;
  }
}

/** The memory of one call. It must be ended, by `end` or by `sending`. */
export class CopyShare implements PoolHolder {
  bytes = 0;
  /** When the client last took a part of the response. */
  takenMs = Infinity;
  /** The holder of the data must drop it when this aborts. */
  readonly ended = new Cancellation();
  #pool: WaitingPool | undefined;

  /** @param poolFor chooses the pool for a share of some size */
  constructor(
    private readonly poolFor: (bytes: number) => WaitingPool,
    readonly client: object,
    readonly signal: CancelSignal,
  ) {}

  /** Whether a response holds the share until its client has taken it. */
  get isKept(): boolean {
    return this.takenMs < Infinity;
  }

  /** Returns whether the share now has at least this size. */
  tryGrow(bytes: number): boolean {
    if (bytes <= Math.max(this.bytes, shortResponseBytes)) return true;
    const pool = this.poolFor(bytes);
    if (this.ended.aborted || !pool.tryTake(this, bytes)) return false;
    if (pool !== this.#pool) this.#release();
    this.#pool = pool;
    this.bytes = bytes;
    return true;
  }

  /** Gives up the share, and waits for one of this size. @throws CallError if the call is cancelled first */
  async waitFor(bytes: number): Promise<void> {
    this.#release();
    this.#pool = this.poolFor(bytes);
    if (!(await this.#pool.take(this, bytes, this.signal)))
      throw new GroupUnavailable('the call was cancelled while it waited for memory');
    this.bytes = bytes;
  }

  /** From now on, the share ends with its call, or if the client stalls. */
  awaitClient(): void {
    if (this.#pool === undefined) return;
    this.takenMs = this.#pool.clock.now();
    if (this.signal.aborted) this.end();
    else this.signal.addEventListener('abort', this.end);
  }

  /** Returns the same parts, and ends the share after the last one. They throw `ReadExpired` after an earlier end. */
  sending(parts: Iterable<Uint8Array>): Iterable<Uint8Array> {
    this.awaitClient();
    return this.#send(parts[Symbol.iterator]());
  }

  readonly end = (): void => {
    this.signal.removeEventListener('abort', this.end);
    this.ended.abort();
    this.#release();
  };

  *#send(parts: Iterator<Uint8Array>): Generator<Uint8Array> {
    try {
      while (!this.ended.aborted) {
        const part = parts.next();
        if (part.done === true) return;
        this.awaitClient();
        yield part.value;
      }
      throw new ReadExpired();
    } finally {
      this.end();
    }
  }

  #release(): void {
    this.#pool?.release(this);
    this.#pool = undefined;
    this.bytes = 0;
  }
}

const shortListBytes = 2 ** 20;

/**
 * The pools of a replica. A call that is passed on can make its owner collect a list, so the two must not share a pool. Short lists, such
 * as those of locks, do not wait for long ones.
 */
export class CopyMemory {
  readonly #relayed: WaitingPool;
  readonly #shortLists: WaitingPool;
  readonly #longLists: WaitingPool;

  constructor(plan: MemoryPlan, clock: Clock) {
    this.#relayed = new WaitingPool(plan.bytesFor('relayedResponses'), clock);
    this.#shortLists = new WaitingPool(plan.bytesFor('shortSpreadLists'), clock);
    this.#longLists = new WaitingPool(plan.bytesFor('longSpreadLists'), clock);
  }

  get listLimitBytes(): number {
    return this.#longLists.limitBytes;
  }

  forRelay(client: object, signal: CancelSignal): CopyShare {
    return new CopyShare(() => this.#relayed, client, signal);
  }

  forList(client: object, signal: CancelSignal): CopyShare {
    const poolFor = (bytes: number): WaitingPool =>
      bytes <= shortListBytes ? this.#shortLists : this.#longLists;
    return new CopyShare(poolFor, client, signal);
  }
}
