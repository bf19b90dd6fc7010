/**
 * A response that does not fit into the pool of unread responses aborts other clients, so it first gives them time to read. Until then, no
 * pool counts it. Long messages are therefore encoded and converted in turns, because one event can need a line for each of many watchers.
 */
import type { Clock } from '../runtime/clock.js';
import type { EvictingPool } from '../runtime/evicting-pool.js';

const roomLimitMs = 1000;
const roomCheckMs = 20;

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

export class ResponseRoom {
  readonly #mediumQueue = new TurnQueue();
  readonly #longQueue = new TurnQueue();

  constructor(
    private readonly pool: Pick<EvictingPool<unknown>, 'usedBytes' | 'limitBytes'>,
    private readonly clock: Clock,
  ) {}

  readonly admit: Admit = (response) => this.#admitWithin(roomLimitMs, response);

  /** Resolves when all earlier turns have ended. Their waits count as its own, so stalled clients delay the whole queue only once. */
  takeTurn(messageBytes: number): Promise<Turn> {
    const queue = messageBytes <= mediumMessageBytes ? this.#mediumQueue : this.#longQueue;
    const endMs = queue.waitedMs + roomLimitMs;
    const admit: Admit = async (response) => {
      queue.waitedMs += await this.#admitWithin(endMs - queue.waitedMs, response);
    };
    return new Promise((begin) => {
      queue.lastEnded = queue.lastEnded.then(() => new Promise((end) => begin({ admit, end })));
    });
  }

  /** Returns how long it has waited. */
  async #admitWithin(limitMs: number, { bytes, isEnded, begin }: Response): Promise<number> {
    const { pool } = this;
    let waitedMs = 0;
    for (; waitedMs < limitMs && !isEnded(); waitedMs += roomCheckMs) {
      if (pool.usedBytes === 0 || pool.usedBytes + bytes <= pool.limitBytes) break;
      await this.clock.sleep(roomCheckMs);
    }
    if (!isEnded()) begin();
    return waitedMs;
  }
}
