import type { FrameWriter } from './frame-writer.js';
import { maxPayloadBytes } from './frames.js';

/** Less than half of the default election timeout. */
const receiptMs = 40;
const receiptBytes = 1024;

/**
 * The flow control of a connection towards this end. The window is extended when half of it is used, and also while a long message arrives
 * slowly: the pings and heartbeats of the sender wait behind that message, so it would otherwise receive nothing, and give up.
 */
export class ReceiveWindow {
  #usedBytes = 0;
  /** The bytes that had been written when this end fell silent, and what has arrived since. */
  #writtenBytes = -1;
  #silentSinceMs = 0;
  #arrivedBytes = 0;

  constructor(
    private readonly writer: Pick<FrameWriter, 'windowUpdate' | 'flush' | 'writtenBytes'>,
    private readonly sizeBytes: number,
  ) {}

  countData(bytes: number): void {
    this.#usedBytes += bytes;
    if (this.#usedBytes > this.sizeBytes / 2) this.#extend();
  }

  /** To be called for each chunk from the socket, which can be less than a frame. */
  onChunk(bytes: number, nowMs: number): void {
    this.#arrivedBytes += bytes;
    if (this.writer.writtenBytes === this.#writtenBytes) {
      if (nowMs - this.#silentSinceMs < receiptMs || this.#arrivedBytes < receiptBytes) return;
      this.#extend();
      this.writer.flush();
    }
    this.#writtenBytes = this.writer.writtenBytes;
    this.#silentSinceMs = nowMs;
    this.#arrivedBytes = 0;
  }

  #extend(): void {
    // A part of a frame is acknowledged before it is counted.
    if (this.#usedBytes < -maxPayloadBytes) return;
    const bytes = Math.max(receiptBytes, this.#usedBytes);
    this.writer.windowUpdate(0, bytes);
    this.#usedBytes -= bytes;
  }
}
