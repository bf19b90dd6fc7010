import type { CancelSignal } from '../../runtime/cancellation.js';
import type { Clock, Timer } from '../../runtime/clock.js';
import type { Origin } from '../queue/origin.js';
import { connectionOf, requestOverheadBytes } from '../queue/lane.js';
import { MemoryShares } from '../queue/memory-shares.js';
import { tooBusy } from '../queue/rejections.js';

/** The request timeout of etcd with its default election timeout. */
export const leaderWaitLimitMs = 7000;
const checkIntervalMs = 50;

interface Waiting {
  readonly endMs: number;
  readonly signal: CancelSignal;
  readonly resolve: (mayRetry: boolean) => void;
}

/** Holds the requests that found no leader. They do not count as running, so they delay no request that needs none. */
export class LeaderWait {
  readonly #waiting = new Set<Waiting>();
  readonly #memory: MemoryShares;
  #timer: Timer | undefined;

  /** @param closing aborts when the replica closes */
  constructor(
    private readonly hasLeader: () => boolean,
    private readonly clock: Clock,
    closing: CancelSignal,
    limitBytes: number,
  ) {
    this.#memory = new MemoryShares(limitBytes);
    closing.addEventListener('abort', () => {
      this.#timer?.cancel();
      for (const { resolve } of this.#waiting) resolve(false);
    });
  }

  /**
   * Resolves with true when there is a leader, and with false at `endMs` or when the request is cancelled.
   * @throws CallError if too many requests wait
   */
  async wait(requestBytes: number, endMs: number, origin: Origin): Promise<boolean> {
    const { signal, user } = origin;
    const holder = { user, connection: connectionOf(origin) };
    const bytes = requestOverheadBytes + requestBytes;
    if (!this.#memory.tryTake(holder, bytes)) throw tooBusy;
    this.#timer ??= this.clock.timer(checkIntervalMs, this.#check);
    const mayRetry = await new Promise<boolean>((resolve) => this.#waiting.add({ endMs, signal, resolve }));
    this.#memory.release(holder, bytes);
    return mayRetry;
  }

  readonly #check = (): void => {
    const [hasLeader, nowMs] = [this.hasLeader(), this.clock.now()];
    for (const waiting of this.#waiting) {
      const isOver = waiting.signal.aborted || nowMs >= waiting.endMs;
      if (!isOver && !hasLeader) continue;
      this.#waiting.delete(waiting);
      waiting.resolve(!isOver);
    }
    this.#timer = this.#waiting.size === 0 ? undefined : this.clock.timer(checkIntervalMs, this.#check);
  };
}
