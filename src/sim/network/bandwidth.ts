import { estimatedBytes } from '../../runtime/bytes.js';

/** Transmits one message after the other. Several links can share it. */
export interface Line {
  busyUntilMs: number;
}

/** One direction of a link whose messages leave at a fixed rate. */
export class Bandwidth {
  /** Of all messages so far. */
  queuedBytes = 0;
  /** The messages whose last byte has not left, the oldest first. */
  readonly #waiting: { readonly bytes: number; readonly endMs: number }[] = [];

  constructor(
    private readonly bytesPerSecond: number,
    private readonly line: Line = { busyUntilMs: 0 },
  ) {}

  /** Queues a message, and returns the time until its last byte has left. */
  transmit(message: unknown, nowMs: number): number {
    const { line } = this;
    const bytes = estimatedBytes(message);
    this.queuedBytes += bytes;
    line.busyUntilMs = Math.max(line.busyUntilMs, nowMs) + (1000 * bytes) / this.bytesPerSecond;
    while (this.#waiting[0] !== undefined && this.#waiting[0].endMs <= nowMs) this.#waiting.shift();
    this.#waiting.push({ bytes, endMs: line.busyUntilMs });
    return line.busyUntilMs - nowMs;
  }

  transmittedBytes(nowMs: number): number {
    let waitingBytes = 0;
    for (const { bytes, endMs } of this.#waiting)
      waitingBytes += Math.min(bytes, (Math.max(0, endMs - nowMs) * this.bytesPerSecond) / 1000);
    return this.queuedBytes - waitingBytes;
  }
}
