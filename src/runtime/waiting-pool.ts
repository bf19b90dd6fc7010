/**
 * Memory for which a request can wait, because it can start again. Connections take turns. While the next waiter does not fit, new requests
 * pass it only within a margin that does not count against it, so they cannot starve it. A request must give up its share before it waits, so that requests
 * cannot block each other for good (S29). A request that is alone may exceed the limit.
 */
import type { CancelSignal } from './cancellation.js';
import type { Clock, Timer } from './clock.js';

/** A response that its client has not read for this long is cancelled if it delays another request. */
const stallLimitMs = 30_000;
const stallCheckMs = 250;

export interface PoolHolder {
  /** Its connection. */
  readonly client: object;
  /** When the client last took a part of the response; infinite before there is one. */
  readonly takenMs: number;
  /** Must drop the data, and release the share. */
  end(): void;
}

/** Keeps a connection that reads nothing from filling the pool. The first share of a connection is subject to neither fraction. */
export interface Fairness {
  /** A connection that holds this fraction of the pool gets no further share. */
  readonly clientFraction: number;
  /** This fraction is kept for the first share of each connection. Default: none. */
  readonly reservedFraction?: number;
  /** Replaces the 30 s while a connection waits for its first share. */
  readonly firstStallLimitMs?: number;
  /** Requests that pass a waiter may hold this fraction together, so that a slow client does not stop all others. Default: none. */
  readonly passingFraction?: number;
}

interface Waiter {
  readonly holder: PoolHolder;
  readonly bytes: number;
  readonly onGranted: () => void;
}

export class WaitingPool {
  readonly #holders = new Map<PoolHolder, number>();
  readonly #clientBytes = new Map<object, number>();
  /** The first client is next. */
  readonly #waiting = new Map<object, Set<Waiter>>();
  #usedBytes = 0;
  /** The next waiter, if it does not fit. */
  #blocked: Waiter | undefined;
  /** The holders that have passed a waiter. */
  readonly #passers = new Set<PoolHolder>();
  #stallCheck: Timer | undefined;

  constructor(
    readonly limitBytes: number,
    readonly clock: Clock,
    private readonly fairness: Fairness = { clientFraction: 1 / 2 },
  ) {}

  get holders(): ReadonlyMap<PoolHolder, number> {
    return this.#holders;
  }

  /** Gives a holder a share of this size in place of its present one, if that needs no wait. */
  tryTake(holder: PoolHolder, bytes: number): boolean {
    const passes = this.#passers.has(holder) || (this.#blocked !== undefined && !this.#holders.has(holder));
    const { passingFraction = 0 } = this.fairness;
    if (passes && this.#passedBytes(holder) + bytes > passingFraction * this.limitBytes) return false;
    if (!this.#isFair(holder, bytes) || !this.#fits(holder, bytes)) return false;
    if (passes) this.#passers.add(holder);
    this.#set(holder, bytes);
    return true;
  }

  /** Waits for a share. Resolves with false, and without a share, if the signal aborts first. */
  async take(holder: PoolHolder, bytes: number, signal: CancelSignal): Promise<boolean> {
    if (!signal.aborted) await this.#wait(holder, bytes, signal);
    if (signal.aborted) this.release(holder);
    return !signal.aborted;
  }

  release(holder: PoolHolder): void {
    if (!this.#holders.has(holder)) return;
    this.#passers.delete(holder);
    this.#set(holder, 0);
    this.#grant();
  }

  #wait(holder: PoolHolder, bytes: number, signal: CancelSignal): Promise<void> {
    return new Promise((resolve) => {
      const queue = this.#waiting.get(holder.client) ?? new Set();
      const onAbort = (): void => {
        queue.delete(waiter);
        this.#grant();
        resolve();
      };
      const onGranted = (): void => {
        signal.removeEventListener('abort', onAbort);
        resolve();
      };
      const waiter = { holder, bytes, onGranted };
      signal.addEventListener('abort', onAbort);
      this.#waiting.set(holder.client, queue.add(waiter));
      this.#grant();
    });
  }

  /** What the passers other than this holder have. */
  #passedBytes(holder: PoolHolder): number {
    let bytes = 0;
    for (const passer of this.#passers) if (passer !== holder) bytes += this.#holders.get(passer) ?? 0;
    return bytes;
  }

  #fits(holder: PoolHolder, bytes: number, limitBytes = this.limitBytes): boolean {
    const otherBytes = this.#usedBytes - (this.#holders.get(holder) ?? 0) - this.#passedBytes(holder);
    return otherBytes === 0 || otherBytes + bytes <= limitBytes;
  }

  #isFair(holder: PoolHolder, bytes: number): boolean {
    const otherBytes = (this.#clientBytes.get(holder.client) ?? 0) - (this.#holders.get(holder) ?? 0);
    if (otherBytes === 0) return true;
    const { clientFraction, reservedFraction } = this.fairness;
    if (otherBytes >= clientFraction * this.limitBytes) return false;
    return (
      reservedFraction === undefined || this.#fits(holder, bytes, (1 - reservedFraction) * this.limitBytes)
    );
  }

  #set(holder: PoolHolder, bytes: number): void {
    const addedBytes = bytes - (this.#holders.get(holder) ?? 0);
    this.#usedBytes += addedBytes;
    setUnlessZero(this.#holders, holder, bytes);
    setUnlessZero(this.#clientBytes, holder.client, (this.#clientBytes.get(holder.client) ?? 0) + addedBytes);
  }

  #grant(): void {
    this.#blocked = undefined;
    for (const [client, queue] of this.#waiting) {
      const [waiter] = queue;
      if (waiter === undefined) this.#waiting.delete(client);
      if (waiter === undefined || !this.#isFair(waiter.holder, waiter.bytes)) continue;
      if (!this.#fits(waiter.holder, waiter.bytes)) {
        this.#blocked = waiter;
        break;
      }
      queue.delete(waiter);
      // The loop comes back to this client after the others.
      this.#waiting.delete(client);
      this.#waiting.set(client, queue);
      this.#set(waiter.holder, waiter.bytes);
      waiter.onGranted();
    }
    if (this.#waiting.size > 0) this.#stallCheck ??= this.clock.timer(stallCheckMs, () => this.#endStalled());
  }

  #endStalled(): void {
    this.#stallCheck = undefined;
    const nowMs = this.clock.now();
    for (const holder of this.#holders.keys())
      if (nowMs - holder.takenMs >= this.#stallLimitMsOf(holder)) holder.end();
    this.#grant();
  }

  /** Infinite if the holder delays no other. */
  #stallLimitMsOf({ client }: PoolHolder): number {
    const { firstStallLimitMs = stallLimitMs, reservedFraction } = this.fairness;
    if (this.#blocked !== undefined)
      return this.#clientBytes.has(this.#blocked.holder.client) ? stallLimitMs : firstStallLimitMs;
    // With a reserve, other connections can fill the rest of the pool.
    const isInTheWay = reservedFraction === undefined ? this.#waiting.has(client) : this.#waiting.size > 0;
    return isInTheWay ? stallLimitMs : Infinity;
  }
}

function setUnlessZero<Key>(map: Map<Key, number>, key: Key, value: number): void {
  if (value === 0) map.delete(key);
  else map.set(key, value);
}
