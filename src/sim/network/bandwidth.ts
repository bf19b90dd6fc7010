import { estimatedBytes } from '../../runtime/bytes.js';

/** One direction of a link, which transmits one message after the other at a fixed rate. */
export class Bandwidth {
  /** Of all messages so far. */
  queuedBytes = 0;
  #busyUntilMs = 0;

  constructor(private readonly bytesPerSecond: number) {}

  /** Queues a message, and returns the time until its last byte has left. */
  transmit(message: unknown, nowMs: number): number {
    const bytes = estimatedBytes(message);
    this.queuedBytes += bytes;
    this.#busyUntilMs = Math.max(this.#busyUntilMs, nowMs) + (1000 * bytes) / this.bytesPerSecond;
    return this.#busyUntilMs - nowMs;
  }

  transmittedBytes(nowMs: number): number {
    return this.queuedBytes - (Math.max(0, this.#busyUntilMs - nowMs) * this.bytesPerSecond) / 1000;
  }
}
