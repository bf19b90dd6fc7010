/**
 * A response that does not fit into the pool of unread responses waits for room, and aborts the clients that have stopped reading. Until
 * then, no pool counts it. Long messages are therefore encoded and converted in turns, because one event can need a line for each of many
 * watchers.
 */
import type { Clock } from '../runtime/clock.js';
import type { EvictingPool } from '../runtime/evicting-pool.js';

const roomCheckMs = 20;
/** A client has stalled if it takes no byte in this many checks. Checks are counted, so a pause of this process is not held against it. */
const stallChecks = 1000 / roomCheckMs;
/** After this long, a response also aborts clients that are still reading. */
const roomLimitMs = 30_000;
/** Responses that wait leave this fraction of the pool to short ones, which cannot wait. */
const reservedFraction = 1 / 16;

interface Response {
  readonly bytes: number;
  readonly isEnded: () => boolean;
  /** Must add the bytes to the pool. */
  readonly begin: () => void;
}

export type Admit = (response: Response) => Promise<unknown>;

export interface Turn {
  readonly admit: Admit;
  readonly end: () => void;
}

/** Messages up to this size have their own queue, so that they do not wait for many much longer ones. */
const mediumMessageBytes = 256 * 1024;

class TurnQueue {
  /** A call sends one message at a time, so this chain has at most one link for each call. */
  lastEnded = Promise.resolve();
  /** How long all turns together have waited for room. */
  waitedMs = 0;
}

/** What the checks have seen of a holder. */
interface Reading {
  readonly takenBytes: number;
  readonly heldBytes: number;
  readonly idleChecks: number;
  readonly hasProgressed: boolean;
}

export class ResponseRoom<Holder> {
  readonly #mediumQueue = new TurnQueue();
  readonly #longQueue = new TurnQueue();
  #readings = new Map<Holder, Reading>();
  #nextCheck: Promise<void> | undefined;
  #waiterCount = 0;
  /** How many clients were aborted because they had stalled. */
  #stallCount = 0;

  /** @param takenBytesOf must change whenever the client of a holder reads */
  constructor(
    private readonly pool: EvictingPool<Holder>,
    private readonly clock: Clock,
    private readonly takenBytesOf: (holder: Holder) => number = () => 0,
  ) {}

  readonly admit: Admit = (response) => this.#admitWithin(roomLimitMs, this.#stallCount, response);

  /** Resolves when all earlier turns have ended. Their waits count as its own, so stalled clients delay the whole queue only once. */
  takeTurn(messageBytes: number): Promise<Turn> {
    const queue = messageBytes <= mediumMessageBytes ? this.#mediumQueue : this.#longQueue;
    const endMs = queue.waitedMs + roomLimitMs;
    const stallCount = this.#stallCount;
    const admit: Admit = async (response) => {
      const waitedMs = await this.#admitWithin(endMs - queue.waitedMs, stallCount, response);
      queue.waitedMs += waitedMs;
    };
    return new Promise((begin) => {
      queue.lastEnded = queue.lastEnded.then(() => new Promise((end) => begin({ admit, end })));
    });
  }

  /**
   * Returns how long it has waited.
   * @param stallCount as it was when the response began to wait
   */
  async #admitWithin(
    limitMs: number,
    stallCount: number,
    { bytes, isEnded, begin }: Response,
  ): Promise<number> {
    let waitedMs = 0;
    this.#waiterCount += 1;
    for (; waitedMs < limitMs && !isEnded(); waitedMs += roomCheckMs) {
      if (this.#makeRoom(bytes, stallCount)) break;
      await (this.#nextCheck ??= this.#check());
    }
    this.#waiterCount -= 1;
    // An exchange that has ended must not stay in memory.
    if (this.#waiterCount === 0) this.#forgetFormerHolders();
    if (!isEnded()) begin();
    return waitedMs;
  }

  #fits(bytes: number): boolean {
    const { usedBytes, limitBytes } = this.pool;
    return usedBytes === 0 || usedBytes + bytes <= (1 - reservedFraction) * limitBytes;
  }

  /** Once a response has waited for a stalled client, it waits only for those that have been seen reading. Returns whether it fits. */
  #makeRoom(bytes: number, stallCount: number): boolean {
    for (const holder of this.pool.holders()) {
      if (this.#fits(bytes)) break;
      const { idleChecks = 0, hasProgressed = false } = this.#readings.get(holder) ?? {};
      if (idleChecks >= stallChecks) this.#stallCount += 1;
      else if (hasProgressed || this.#stallCount === stallCount) continue;
      this.pool.remove(holder);
    }
    return this.#fits(bytes);
  }

  async #check(): Promise<void> {
    await this.clock.sleep(roomCheckMs);
    this.#nextCheck = undefined;
    this.#readings = new Map(Array.from(this.pool.holders(), (holder) => [holder, this.#readingOf(holder)]));
  }

  #readingOf(holder: Holder): Reading {
    const now = { takenBytes: this.takenBytesOf(holder), heldBytes: this.pool.bytesOf(holder) };
    const last = this.#readings.get(holder);
    if (last === undefined) return { ...now, idleChecks: 1, hasProgressed: false };
    if (now.takenBytes === last.takenBytes && now.heldBytes === last.heldBytes)
      return { ...last, idleChecks: last.idleChecks + 1 };
    return { ...now, idleChecks: 0, hasProgressed: true };
  }

  #forgetFormerHolders(): void {
    for (const holder of this.#readings.keys())
      if (this.pool.bytesOf(holder) === 0) this.#readings.delete(holder);
  }
}
