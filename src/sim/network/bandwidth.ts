/** A tag and a short number. */
const scalarBytes = 4;

/** Estimates the encoded size of a message. The simulator passes messages as objects. */
function encodedBytes(value: unknown): number {
  if (value instanceof Uint8Array || typeof value === 'string') return value.length;
  if (typeof value !== 'object' || value === null) return scalarBytes;
  return Object.values(value).reduce((sum: number, field) => sum + encodedBytes(field), 0);
}

/** One direction of a link, which transmits one message after the other at a fixed rate. */
export class Bandwidth {
  #busyUntilMs = 0;

  constructor(private readonly bytesPerSecond: number) {}

  /** Queues a message, and returns the time until its last byte has left. */
  transmit(message: unknown, nowMs: number): number {
    const lengthMs = (1000 * encodedBytes(message)) / this.bytesPerSecond;
    this.#busyUntilMs = Math.max(this.#busyUntilMs, nowMs) + lengthMs;
    return this.#busyUntilMs - nowMs;
  }
}
