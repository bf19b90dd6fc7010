/**
 * What a replica has received from other groups stays in its memory until the client takes it. Each call that holds more than a short
 * response therefore has a share of a pool. A call that finds no room gives up its share, waits, and reads again. It never waits while it
 * holds a part of the same memory, so calls cannot block each other for good (S29).
 */
import { Cancellation, type CancelSignal } from '../../runtime/cancellation.js';
import type { Clock, Timer } from '../../runtime/clock.js';
import { ReadExpired } from '../../runtime/table.js';
import { GroupUnavailable } from '../call/errors.js';

/** The server counts this much for each response that waits for its client, so a shorter one needs no share. */
export const shortResponseBytes = 16 * 1024;
/** A response that its client has not read for this long is cancelled if another call waits. */
const stallLimitMs = 30_000;
const stallCheckMs = 1000;

/** A call must wait for a share of this size, and start again. */
export class NoRoom extends Error {
  constructor(readonly neededBytes: number) {
    super('other responses hold the memory');
    this.name = 'NoRoom';
    // The frames of a stack refer to their objects, and would keep what the request has read while it waits.
    this.stack = this.message;
  }
}

interface Waiter {
  readonly share: CopyShare;
  readonly bytes: number;
  readonly onGranted: () => void;
}

/** Connections take turns, and one that holds half of the pool gets no further share. */
export class CopyPool {
  readonly #shares = new Map<CopyShare, number>();
  readonly #clientBytes = new Map<object, number>();
  /** The first client is next. */
  readonly #waiting = new Map<object, Set<Waiter>>();
  #usedBytes = 0;
  /** The next waiter does not fit. New calls must not pass it, or it could wait for ever. */
  #isBlocked = false;
  #stallCheck: Timer | undefined;

  constructor(
    readonly limitBytes: number,
    readonly clock: Clock,
  ) {}

  /** Gives a share a new size if that needs no wait. */
  tryTake(share: CopyShare, bytes: number): boolean {
    if (this.#isBlocked && !this.#shares.has(share)) return false;
    if (this.#isGreedy(share) || !this.#fits(share, bytes)) return false;
    this.#set(share, bytes);
    return true;
  }

  /** Returns a function that ends the wait. */
  enqueue(waiter: Waiter): () => void {
    const { client } = waiter.share;
    const queue = this.#waiting.get(client) ?? new Set();
    this.#waiting.set(client, queue.add(waiter));
    this.#grant();
    return () => {
      if (queue.delete(waiter)) this.#grant();
    };
  }

  release(share: CopyShare): void {
    this.#set(share, 0);
    this.#grant();
  }

  #fits(share: CopyShare, bytes: number): boolean {
    return this.#usedBytes - (this.#shares.get(share) ?? 0) + bytes <= this.limitBytes;
  }

  #isGreedy(share: CopyShare): boolean {
    const otherBytes = (this.#clientBytes.get(share.client) ?? 0) - (this.#shares.get(share) ?? 0);
    return otherBytes >= this.limitBytes / 2;
  }

  #set(share: CopyShare, bytes: number): void {
    const addedBytes = bytes - (this.#shares.get(share) ?? 0);
    this.#usedBytes += addedBytes;
    setUnlessZero(this.#shares, share, bytes);
    setUnlessZero(this.#clientBytes, share.client, (this.#clientBytes.get(share.client) ?? 0) + addedBytes);
  }

  #grant(): void {
    this.#isBlocked = false;
    for (const [client, queue] of this.#waiting) {
      const [waiter] = queue;
      if (waiter === undefined) this.#waiting.delete(client);
      if (waiter === undefined || this.#isGreedy(waiter.share)) continue;
      this.#isBlocked = !this.#fits(waiter.share, waiter.bytes);
      if (this.#isBlocked) break;
      queue.delete(waiter);
      // The loop comes back to this client after the others.
      this.#waiting.delete(client);
      this.#waiting.set(client, queue);
      this.#set(waiter.share, waiter.bytes);
      waiter.onGranted();
    }
    if (this.#waiting.size > 0) this.#stallCheck ??= this.clock.timer(stallCheckMs, () => this.#endStalled());
  }

  #endStalled(): void {
    this.#stallCheck = undefined;
    const stalledMs = this.clock.now() - stallLimitMs;
    for (const share of this.#shares.keys()) {
      const isInTheWay = this.#isBlocked || this.#waiting.has(share.client);
      if (isInTheWay && share.takenMs <= stalledMs) share.end();
    }
    this.#grant();
  }
}

function setUnlessZero<Key>(map: Map<Key, number>, key: Key, value: number): void {
  if (value === 0) map.delete(key);
  else map.set(key, value);
}

/** The memory of one call. It must be ended, by `end` or by `sending`. */
export class CopyShare {
  bytes = 0;
  /** When the client last took a part of the response. */
  takenMs = Infinity;
  /** The holder of the data must drop it when this aborts. */
  readonly ended = new Cancellation();
  #pool: CopyPool | undefined;

  /** @param poolFor chooses the pool for a share of some size */
  constructor(
    private readonly poolFor: (bytes: number) => CopyPool,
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
    const { signal } = this;
    const pool = this.poolFor(bytes);
    this.#pool = pool;
    if (!signal.aborted)
      await new Promise<void>((resolve) => {
        const onAbort = (): void => {
          leave();
          resolve();
        };
        const onGranted = (): void => {
          signal.removeEventListener('abort', onAbort);
          resolve();
        };
        signal.addEventListener('abort', onAbort);
        const leave = pool.enqueue({ share: this, bytes, onGranted });
      });
    if (signal.aborted) throw new GroupUnavailable('the call was cancelled while it waited for memory');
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

const relayedLimitBytes = 32 * 2 ** 20;
const shortListsLimitBytes = 16 * 2 ** 20;
const shortListBytes = 2 ** 20;

/**
 * The pools of a replica. A call that is passed on can make its owner collect a list, so the two must not share a pool. Short lists, such
 * as those of locks, do not wait for long ones.
 */
export class CopyMemory {
  readonly #relayed: CopyPool;
  readonly #shortLists: CopyPool;
  readonly #longLists: CopyPool;

  constructor(
    readonly listLimitBytes: number,
    clock: Clock,
  ) {
    this.#relayed = new CopyPool(relayedLimitBytes, clock);
    this.#shortLists = new CopyPool(shortListsLimitBytes, clock);
    this.#longLists = new CopyPool(listLimitBytes, clock);
  }

  forRelay(client: object, signal: CancelSignal): CopyShare {
    return new CopyShare(() => this.#relayed, client, signal);
  }

  forList(client: object, signal: CancelSignal): CopyShare {
    const poolFor = (bytes: number): CopyPool =>
      bytes <= shortListBytes ? this.#shortLists : this.#longLists;
    return new CopyShare(poolFor, client, signal);
  }
}
