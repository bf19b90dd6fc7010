/**
 * Limits the concurrent calls at the store of one replica, each of which is a gRPC call. Thousands at once would keep this process
 * busy beyond their deadlines, so that reads would be retried without end, and the outcomes of writes would be unknown.
 */
import type { Call, CallOptions } from '../../rpc/call.js';
import { toCallError } from '../../rpc/call-error.js';
import type { Clock } from '../../runtime/clock.js';
import { leavesOutcomeOpen, notExecuted } from '../etcd/errors.js';
import type { StoreConnection } from '../store/requests.js';

const callLimit = 128;

/**
 * Renewals bypass the window, so that a burst of other calls cannot end a lease.
 * @param countedMs how long a call without a response counts towards the limit. Default: until it ends
 */
export function withCallWindow(store: StoreConnection, clock: Clock, countedMs?: number): StoreConnection {
  const window = new CallWindow(clock, countedMs);
  return {
    ...store,
    describe: window.limit(store.describe),
    query: window.limit(store.query),
    transact: window.limit(store.transact),
    grantLease: window.limit(store.grantLease),
    revokeLease: window.limit(store.revokeLease),
    findLease: window.limit(store.findLease),
  };
}

class CallWindow {
  #running = 0;
  /** Each function ends the wait of one call, and removes itself. */
  readonly #waiting = new Set<(isAdmitted: boolean) => void>();

  constructor(
    private readonly clock: Clock,
    private readonly countedMs: number | undefined,
  ) {}

  limit<Sent, Received>(call: Call<Sent, Received>): Call<Sent, Received> {
    return async (request, options) => {
      let remaining = options;
      if (this.#running < callLimit) this.#running += 1;
      else remaining = await this.#wait(options);
      const release = this.#hold();
      try {
        return await call(request, remaining);
      } catch (error) {
        // Calls that wait for the responses of a failed member can still use another one.
        const hasFailed = options.signal?.aborted !== true && leavesOutcomeOpen(toCallError(error));
        if (hasFailed && this.countedMs === undefined) for (const end of this.#waiting) end(false);
        throw error;
      } finally {
        release();
      }
    };
  }

  /** Returns the function that passes the place of a call on. */
  #hold(): () => void {
    let isHeld = true;
    const release = (): void => {
      if (!isHeld) return;
      isHeld = false;
      timer?.cancel();
      const [next] = this.#waiting;
      if (next === undefined) this.#running -= 1;
      else next(true);
    };
    const timer = this.countedMs === undefined ? undefined : this.clock.timer(this.countedMs, release);
    return release;
  }

  /** Takes over the place of a call that ends. Waits for at most half of the time, so that the rest suffices for a response. */
  #wait(options: CallOptions): Promise<CallOptions> {
    const { signal, timeoutMs, longestTimeoutMs = timeoutMs } = options;
    const deadlineMs = this.clock.now() + longestTimeoutMs;
    return new Promise((resolve, reject) => {
      const end = (isAdmitted: boolean): void => {
        this.#waiting.delete(end);
        timer.cancel();
        signal?.removeEventListener('abort', giveUp);
        const leftMs = Math.max(1, deadlineMs - this.clock.now());
        if (isAdmitted) resolve({ ...options, timeoutMs: Math.min(timeoutMs, leftMs) });
        else reject(notExecuted('not sent: earlier calls have no response yet'));
      };
      const giveUp = (): void => end(false);
      const timer = this.clock.timer(longestTimeoutMs / 2, giveUp);
      this.#waiting.add(end);
      signal?.addEventListener('abort', giveUp);
      if (signal?.aborted) giveUp();
    });
  }
}
