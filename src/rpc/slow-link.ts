/**
 * Distinguishes a call that waits for a slow link from one that waits for its server. A PING of HTTP/2 queues behind the data of both
 * directions, and nothing else delays it. While it is late and bytes keep arriving, the link is therefore busy, and an attempt elsewhere
 * would only add to its load. A dead server extends no timeout, and a stuck one only while other data fills the link.
 */
import type { Clock, Timer } from '../runtime/clock.js';
import type { LinkDelay, Traffic } from './call.js';

export const linkCheckMs = 250;
/** Beyond the shortest round trip. */
const latePingMs = 200;
/** Bytes since an older check may have arrived long ago. */
const recentCheckMs = 1500;
/** Less data explains no delay. */
export const bulkBytes = 16 * 1024;
/** A link that has delayed a call is expected to do so again for this long. */
const slowForMs = 60_000;

export interface WatchedConnection {
  readonly traffic: Traffic;
  /** Also calls back if the connection ends. Absent if the server forbids frequent pings; only arriving data counts then. */
  readonly ping?: ((onResponse: () => void) => void) | undefined;
}

export class SlowLink implements LinkDelay {
  #seenMs = -Infinity;
  #pingedMs: number | undefined;
  #roundTripMs: number | undefined;
  /** Of both directions, when the last ping was sent. */
  #pingedBytes = 0;
  #readBytes = 0;
  #checkedMs = -Infinity;

  constructor(
    private readonly connection: () => WatchedConnection | undefined,
    private readonly clock: Clock,
    private readonly onSeen?: () => void,
  ) {}

  get wasSlow(): boolean {
    return this.clock.now() - this.#seenMs < slowForMs;
  }

  /** Measures the distance once, so that it is not taken for a delay. To be called before data is sent. */
  measure(): void {
    const connection =
      this.#roundTripMs === undefined && this.#pingedMs === undefined ? this.connection() : undefined;
    if (connection !== undefined) this.#ping(connection, true);
  }

  lastSeenMsAgo(): number {
    const connection = this.clock.now() - this.#checkedMs < linkCheckMs / 2 ? undefined : this.connection();
    if (connection !== undefined) {
      this.#check(connection);
      this.#pingAfterBulk(connection);
    }
    return this.clock.now() - this.#seenMs;
  }

  /** As a timer of the clock, but it starts again whenever the link is seen to delay calls. */
  timer(timeoutMs: number, onExpired: () => void): Timer {
    const startMs = this.clock.now();
    const check = (): void => {
      const leftMs = timeoutMs - Math.min(this.clock.now() - startMs, this.lastSeenMsAgo());
      if (leftMs > 0) timer = this.clock.timer(Math.min(leftMs, linkCheckMs), check);
      else onExpired();
    };
    let timer = this.clock.timer(Math.min(timeoutMs, linkCheckMs), check);
    return { cancel: () => timer.cancel() };
  }

  #check({ traffic: { bytesRead }, ping }: WatchedConnection): void {
    const nowMs = this.clock.now();
    const isRecent = nowMs - this.#checkedMs <= recentCheckMs;
    const arrivedBytes = isRecent ? bytesRead - this.#readBytes : 0;
    if (ping === undefined ? arrivedBytes >= bulkBytes / 4 : this.#isPingLate && arrivedBytes > 0) {
      this.#seenMs = nowMs;
      this.onSeen?.();
    }
    this.#readBytes = bytesRead;
    this.#checkedMs = nowMs;
  }

  get #isPingLate(): boolean {
    return this.clock.now() - (this.#pingedMs ?? Infinity) >= latePingMs + (this.#roundTripMs ?? 0);
  }

  #pingAfterBulk(connection: WatchedConnection): void {
    const bytes = connection.traffic.bytesRead + connection.traffic.bytesWritten;
    // The counters of a new connection begin at 0.
    if (bytes < this.#pingedBytes) this.#pingedBytes = 0;
    if (this.#pingedMs !== undefined || bytes - this.#pingedBytes < bulkBytes) return;
    this.#pingedBytes = bytes;
    // A ping behind data can only correct an earlier measurement.
    this.#ping(connection, this.#roundTripMs !== undefined);
  }

  #ping({ ping }: WatchedConnection, isSample: boolean): void {
    if (ping === undefined) return;
    const sentMs = (this.#pingedMs = this.clock.now());
    ping(() => {
      const connection = this.connection();
      if (connection !== undefined) {
        if (isSample) this.#roundTripMs = Math.min(this.#roundTripMs ?? Infinity, this.clock.now() - sentMs);
        if (this.#isPingLate) this.#check(connection);
      }
      this.#pingedMs = undefined;
    });
  }
}
