/**
 * A response that does not fit into the pool of unread responses aborts other clients, so it first gives them time to read. Until then, no
 * pool counts it. Long lines are therefore built one at a time, because one event can need a line for each of many watchers.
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

export class ResponseRoom {
  /** A call sends one message at a time, so this chain has at most one link for each call. */
  #lastTurn: Promise<unknown> = Promise.resolve();
  /** How long all turns together have waited for room. */
  #waitedMs = 0;

  constructor(
    private readonly pool: Pick<EvictingPool<unknown>, 'usedBytes' | 'limitBytes'>,
    private readonly clock: Clock,
  ) {}

  readonly admit: Admit = (response) => this.#admitWithin(roomLimitMs, response);

  /** Runs `build` after all earlier ones. Their waits count as its own, so stalled clients delay the whole queue only once. */
  inTurn<Value>(build: (admit: Admit) => Promise<Value>): Promise<Value> {
    const endMs = this.#waitedMs + roomLimitMs;
    const admit: Admit = async (response) => {
      this.#waitedMs += await this.#admitWithin(endMs - this.#waitedMs, response);
    };
    const turn = this.#lastTurn.then(() => build(admit));
    this.#lastTurn = Promise.allSettled([turn]).then(() => undefined);
    return turn;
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
