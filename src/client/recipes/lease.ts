import type { CancelSignal } from '../../runtime/cancellation.js';
import type { Clock } from '../../runtime/clock.js';
import { ClerkError } from '../errors.js';

export interface LeaseOptions {
  readonly clock: Clock;
  /** When the lease was requested. */
  readonly requestedMs: number;
  /** Aborts when the clerk closes. */
  readonly closing: CancelSignal;
  readonly renew: (timeoutMs: number) => Promise<unknown>;
  readonly revoke: () => Promise<void>;
}

/** Timers of Node.js end after 24 days. */
const longestMs = 20 * 24 * 60 * 60_000;

/** How long a lease lasts at least after a renewal. */
export const renewedMs = (ttlSeconds: number): number => Math.min(ttlSeconds * 1000, longestMs);

export const isLeaseNotFound = (error: unknown): boolean =>
  error instanceof ClerkError && error.reason === 'LEASE_NOT_FOUND';

/** A time to live that keys share. The clerk renews it until `end` is called. The store deletes its keys when it ends. */
export class Lease {
  readonly #options: LeaseOptions;
  readonly #ended = new AbortController();
  /** The lease lasts at least until then. */
  #endMs: number;

  constructor(
    readonly id: string,
    readonly ttlSeconds: number,
    options: LeaseOptions,
  ) {
    this.#options = options;
    this.#endMs = options.requestedMs + renewedMs(ttlSeconds);
    const onClosing = () => this.#ended.abort();
    options.closing.addEventListener('abort', onClosing);
    this.ended.addEventListener('abort', () => options.closing.removeEventListener('abort', onClosing));
    if (options.closing.aborted) onClosing();
    void this.#keepAlive();
  }

  /** Aborts when the lease has ended, or may have ended because no replica has renewed it in time. */
  get ended(): AbortSignal {
    return this.#ended.signal;
  }

  /** The time until `ended` aborts, unless the lease is renewed or revoked meanwhile. */
  get remainingMs(): number {
    return this.ended.aborted ? 0 : Math.max(0, this.#endMs - this.#options.clock.now());
  }

  /** Deletes the keys of the lease. @throws ClerkError */
  async end(): Promise<void> {
    this.#ended.abort();
    try {
      await this.#options.revoke();
    } catch (error) {
      if (!isLeaseNotFound(error)) throw error;
    }
  }

  /** Ends the lease, unless it has ended already. @throws ClerkError */
  async [Symbol.asyncDispose](): Promise<void> {
    if (!this.ended.aborted) await this.end();
  }

  async #keepAlive(): Promise<void> {
    const { clock, renew, requestedMs } = this.#options;
    const ttlMs = renewedMs(this.ttlSeconds);
    const isOver = () => this.#ended.signal.aborted;
    for (let sentMs = requestedMs; !isOver();) {
      // The pause counts from the last request, because a slow response has used up a part of the lease.
      await clock.sleep(
        Math.max(0, Math.min(sentMs + ttlMs / 3, this.#endMs) - clock.now()),
        this.#ended.signal,
      );
      sentMs = clock.now();
      if (isOver()) return;
      try {
        if (sentMs < this.#endMs) await renew(this.#endMs - sentMs);
        else this.#ended.abort();
        this.#endMs = sentMs + ttlMs;
      } catch (error) {
        // After another failure, the end of the lease decides.
        if (isLeaseNotFound(error)) this.#ended.abort();
      }
    }
  }
}
