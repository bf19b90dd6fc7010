/**
 * A list or a deletion holds a version for each of its keys. Each request has a limit, and the large ones of a replica also share that
 * much. A request that finds the shared memory taken gives up what it has, waits, and starts again, so none waits while it holds any.
 */

import type { CancelSignal } from '../../runtime/cancellation.js';
import type { Clock } from '../../runtime/clock.js';
import { ReadExpired } from '../../runtime/table.js';
import { WaitingPool, type Fairness, type PoolHolder } from '../../runtime/waiting-pool.js';
import { memoryBytesOf } from '../mvcc/chunk.js';
import type { PutOperation, Taken, Transaction } from '../mvcc/transaction.js';
import type { Version } from '../mvcc/version.js';

/** A request needs more keys at once than fit into memory. */
export class TooManyKeys extends Error {
  constructor(count: number) {
    super(
      `the request covers more than ${count} keys, which do not fit into memory; list with a limit, or delete smaller ranges`,
    );
    this.name = 'TooManyKeys';
  }
}

/** Other requests hold the memory that this one needs. */
export class MemoryTaken extends Error {
  constructor(readonly neededBytes: number) {
    super('other large requests hold the memory');
    this.name = 'MemoryTaken';
    // The frames of a stack refer to their objects, and would keep what the request has read while it waits.
    this.stack = this.message;
  }
}

/** A request takes shared memory in steps of this size. The first one is free, so gets never wait. */
const stepBytes = 16 * 1024;
/** Usual pages stay below this size. They have their own pool, so they do not wait for long lists. */
const pageBytes = 256 * 1024;
/** A stalled page gives way soon to a connection that has none. */
const pageFairness: Fairness = { clientFraction: 1 / 8, reservedFraction: 1 / 2, firstStallLimitMs: 2000 };
/** The header of a string, and its place in a tree. */
const keyOverheadBytes = 36;

/** The memory that the requests of a replica share. */
export class MemoryBudget extends WaitingPool {
  readonly #pages: WaitingPool;

  constructor(limitBytes: number, clock: Clock, pagesBytes = Infinity) {
    super(limitBytes, clock, { clientFraction: 1, passingFraction: 1 / 16 });
    this.#pages = new WaitingPool(pagesBytes, clock, pageFairness);
  }

  poolFor(bytes: number): WaitingPool {
    return bytes <= pageBytes ? this.#pages : this;
  }
}

/** Counts the versions that one request holds. */
export class RequestMemory implements PoolHolder {
  sharedBytes = 0;
  /** The connection of the request. It must be set before anything is counted. */
  client: object = this;
  takenMs = Infinity;
  #bytes = 0;
  #count = 0;
  #parts: Iterator<Uint8Array> | undefined;

  /** @param budget requires a call of `release` */
  constructor(
    readonly limitBytes: number,
    private readonly budget?: MemoryBudget,
  ) {}

  /** Whether `sending` releases the memory. */
  get isKept(): boolean {
    return this.takenMs < Infinity;
  }

  /** Returns its argument. @throws TooManyKeys, MemoryTaken */
  count(version: Version): Version {
    this.countBytes(memoryBytesOf(version));
    this.#count += 1;
    return version;
  }

  /** As `count`, for a key without a version. */
  countKey(key: string): string {
    this.countBytes(keyOverheadBytes + key.length);
    this.#count += 1;
    return key;
  }

  /** As `count`, for other memory. */
  countBytes(bytes: number): void {
    this.#bytes += bytes;
    if (this.#bytes > this.limitBytes) throw new TooManyKeys(this.#count);
    if (this.#bytes > this.sharedBytes + stepBytes && !this.#share(this.#bytes))
      throw new MemoryTaken(
        this.#bytes <= pageBytes ? pageBytes : Math.min(2 * this.#bytes, this.limitBytes),
      );
  }

  /** Gives up what the request holds, and waits for this much shared memory. Returns false if the request is cancelled first. */
  async reserve(bytes: number, signal: CancelSignal): Promise<boolean> {
    this.release();
    this.takenMs = Infinity;
    const isTaken = (await this.budget?.poolFor(bytes).take(this, bytes, signal)) ?? !signal.aborted;
    if (isTaken) this.sharedBytes = bytes;
    return isTaken;
  }

  /** Keeps the shared memory for a response that is encoded while it is sent. `sending` must follow. */
  keep(): this {
    if (this.sharedBytes > 0) this.takenMs = this.budget?.clock.now() ?? Infinity;
    return this;
  }

  /** Returns the same parts, and releases the memory after the last one. They throw `ReadExpired` after an earlier release. */
  sending(parts: Iterable<Uint8Array>): Iterable<Uint8Array> {
    if (!this.isKept) return parts;
    // This is the only reference, so a release frees the versions.
    this.#parts = parts[Symbol.iterator]();
    return this.#send();
  }

  release(): void {
    this.budget?.poolFor(this.sharedBytes).release(this);
    this.sharedBytes = 0;
    this.#bytes = 0;
    this.#count = 0;
    this.#parts = undefined;
  }

  end(): void {
    this.release();
  }

  *#send(): Generator<Uint8Array> {
    try {
      for (let part = this.#parts?.next(); part?.done !== true; part = this.#parts?.next()) {
        if (part === undefined) throw new ReadExpired();
        this.takenMs = this.budget?.clock.now() ?? Infinity;
        yield part.value;
      }
    } finally {
      this.release();
    }
  }

  #share(bytes: number): boolean {
    const earlier = this.budget?.poolFor(this.sharedBytes);
    const pool = this.budget?.poolFor(bytes);
    if (pool?.tryTake(this, bytes) === false) return false;
    if (pool !== earlier) earlier?.release(this);
    this.sharedBytes = bytes;
    return true;
  }
}

/** The operations of either branch that read or delete several keys. */
export function* rangeOperationsOf({
  success,
  failure,
}: Transaction): Generator<Exclude<Taken, PutOperation>> {
  for (const operation of [...success, ...failure]) {
    if (operation.kind === 'transaction') yield* rangeOperationsOf(operation.transaction);
    else if (operation.kind !== 'put' && operation.range.end !== undefined) yield operation;
  }
}
