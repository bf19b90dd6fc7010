/**
 * A list or a deletion holds a version for each of its keys. Each request has a limit, and the large ones of a replica also share that
 * much. A request that finds the shared memory taken gives up what it has, waits, and starts again, so none waits while it holds any.
 */

import type { CancelSignal } from '../runtime/cancellation.js';
import type { Clock } from '../runtime/clock.js';
import { ReadExpired } from '../runtime/table.js';
import { memoryBytesOf } from './mvcc/chunk.js';
import type { PutOperation, Taken, Transaction } from './mvcc/transaction.js';
import type { Version } from './mvcc/version.js';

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
const leastPagePoolBytes = 16 * 2 ** 20;
const pageShareOfClient = 1 / 8;
/** The header of a string, and its place in a tree. */
const keyOverheadBytes = 36;
const pollMs = 20;
/** A response that its client has not read for this long is cancelled if another request needs its memory. */
const stallLimitMs = 30_000;
/** The same for a page, if the connection of the other request holds none. */
const pageStallLimitMs = 2000;

class Pool {
  readonly holders = new Map<RequestMemory, number>();
  readonly #clientBytes = new WeakMap<object, number>();
  #usedBytes = 0;

  /** @param clientShare of the pool, so that a connection that reads nothing leaves room for others */
  constructor(
    readonly limitBytes: number,
    private readonly clientShare = 1,
  ) {}

  /** Gives a request a share of this size in place of its present one, if there is room. */
  tryTake(holder: RequestMemory, bytes: number): boolean {
    const addedBytes = bytes - (this.holders.get(holder) ?? 0);
    const usedBytes = this.#usedBytes + addedBytes;
    if (usedBytes > this.limitBytes) return false;
    if (this.clientShare < 1 && !this.#isWithinShare(holder, bytes, addedBytes)) return false;
    this.#add(holder, addedBytes);
    this.holders.set(holder, bytes);
    return true;
  }

  release(holder: RequestMemory): void {
    const bytes = this.holders.get(holder);
    if (bytes !== undefined) this.#add(holder, -bytes);
    this.holders.delete(holder);
  }

  /** Whether a request asks for the only page of its connection. */
  isFirstPage(holder: RequestMemory): boolean {
    return this.clientShare < 1 && this.#bytesOfClient(holder) === 0;
  }

  /** Half of the pool is kept for the first request of each connection. */
  #isWithinShare(holder: RequestMemory, bytes: number, addedBytes: number): boolean {
    const clientBytes = this.#bytesOfClient(holder) + addedBytes;
    if (clientBytes === bytes) return true;
    return (
      clientBytes <= this.clientShare * this.limitBytes && this.#usedBytes + addedBytes <= this.limitBytes / 2
    );
  }

  #bytesOfClient({ client }: RequestMemory): number {
    return this.#clientBytes.get(client) ?? 0;
  }

  #add(holder: RequestMemory, bytes: number): void {
    this.#usedBytes += bytes;
    this.#clientBytes.set(holder.client, this.#bytesOfClient(holder) + bytes);
  }
}

/** The memory that the requests of a replica share. */
export class MemoryBudget extends Pool {
  readonly #pages: Pool;

  constructor(
    limitBytes: number,
    readonly clock: Clock,
  ) {
    super(limitBytes);
    this.#pages = new Pool(Math.max(leastPagePoolBytes, limitBytes / 4), pageShareOfClient);
  }

  poolFor(bytes: number): Pool {
    return bytes <= pageBytes ? this.#pages : this;
  }
}

/** Counts the versions that one request holds. */
export class RequestMemory {
  sharedBytes = 0;
  /** The connection of the request. It must be set before anything is counted. */
  client: object = this;
  #bytes = 0;
  #count = 0;
  /** When the client last took a part of the response; undefined before there is one. */
  #sentMs: number | undefined;
  #parts: Iterator<Uint8Array> | undefined;

  /** @param budget requires a call of `release` */
  constructor(
    readonly limitBytes: number,
    private readonly budget?: MemoryBudget,
  ) {}

  /** Whether `sending` releases the memory. */
  get isKept(): boolean {
    return this.#sentMs !== undefined;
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

  /** Waits until the shared memory has this much room, and takes it. Returns false if the request is cancelled first. */
  async reserve(bytes: number, signal: CancelSignal): Promise<boolean> {
    const { budget } = this;
    while (budget !== undefined && !signal.aborted && !this.#share(bytes)) {
      const pool = budget.poolFor(bytes);
      const stalledMs = budget.clock.now() - (pool.isFirstPage(this) ? pageStallLimitMs : stallLimitMs);
      for (const holder of pool.holders.keys()) {
        const isStalled = (holder.#sentMs ?? Infinity) < stalledMs;
        if (!isStalled) continue;
        holder.release();
        if (this.#share(bytes)) return true;
      }
      await budget.clock.sleep(pollMs, signal);
    }
    return !signal.aborted;
  }

  /** Keeps the shared memory for a response that is encoded while it is sent. `sending` must follow. */
  keep(): this {
    if (this.sharedBytes > 0) this.#sentMs = this.budget?.clock.now();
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

  *#send(): Generator<Uint8Array> {
    try {
      for (let part = this.#parts?.next(); part?.done !== true; part = this.#parts?.next()) {
        if (part === undefined) throw new ReadExpired();
        this.#sentMs = this.budget?.clock.now();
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
