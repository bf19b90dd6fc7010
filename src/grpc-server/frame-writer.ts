import { Socket } from 'node:net';
import type { Duplex } from 'node:stream';
import {
  frameFlag,
  frameHeaderBytes,
  frameType,
  maxPayloadBytes,
  writeFrameHeader,
  writeUint32,
  type ErrorCode,
} from './frames.js';
import { emptyTableUpdate } from './hpack.js';

const firstSlabBytes = 4096;
/** A part of a long response has a little more than 64 KiB, and should need one write. */
const maxSlabBytes = 80 * 1024;

/** No more DATA is passed to a socket that holds this much: the client or the network is slower than the server. */
const congestionBytes = 262_144;

/** Schedules a microtask without the `AsyncResource` that `queueMicrotask` creates. */
const settled = Promise.resolve();

/**
 * Gathers the frames of one turn of the event loop, and passes them to the socket in one write. Frames are written directly to
 * `buffer`, at the offset that `reserve` returns.
 */
export class FrameWriter {
  buffer = Buffer.allocUnsafeSlow(firstSlabBytes);
  /** Whether DATA must wait until `onDrain`. Other frames are small and never wait. */
  isCongested = false;
  /** Whether the next header block must be written by `headers`. */
  isTableUpdateDue = false;
  /** All bytes that were passed to the socket. */
  writtenBytes = 0;
  private isTableDropped = false;
  /** Bytes of `buffer` that were passed to the socket. */
  private flushed = 0;
  private reserved = 0;
  private isFlushDue = false;
  private isEnded = false;
  private flushCallbacks: (() => void)[] = [];

  constructor(
    private readonly socket: Duplex,
    private readonly onDrain: () => void,
  ) {}

  /** Bytes that the kernel has not accepted yet. */
  get unsentBytes(): number {
    return this.socket.writableLength + this.reserved - this.flushed;
  }

  /** Reserves bytes for frames, at most 64 KiB. The caller fills them in the same turn, before any other call. */
  reserve(length: number): number {
    if (!this.isFlushDue) {
      this.isFlushDue = true;
      // Runs after all promises that are settled now, so that their replies travel together.
      void settled.then(this.flushTurn);
    }
    if (this.reserved + length > this.buffer.length) this.replaceBuffer(length);
    const offset = this.reserved;
    this.reserved += length;
    return offset;
  }

  frame(type: number, flags: number, streamId: number, payload: Uint8Array): void {
    const offset = this.reserve(frameHeaderBytes + payload.length);
    this.buffer.set(payload, writeFrameHeader(this.buffer, offset, payload.length, type, flags, streamId));
  }

  /**
   * A client that shrinks its header table expects the new size in the next block (RFC 7541, section 4.2). No block uses the
   * table, so one update to size 0 satisfies all later settings too.
   */
  dropHeaderTable(): void {
    if (this.isTableDropped) return;
    this.isTableDropped = true;
    this.isTableUpdateDue = true;
  }

  /** Writes a header block as HEADERS, and CONTINUATION if it is large. */
  headers(streamId: number, fields: Uint8Array, endsStream: boolean): void {
    const block = this.isTableUpdateDue ? Buffer.concat([emptyTableUpdate, fields]) : fields;
    this.isTableUpdateDue = false;
    let type: number = frameType.headers;
    let flags = endsStream ? frameFlag.endStream : 0;
    for (let start = 0; start === 0 || start < block.length; start += maxPayloadBytes) {
      const part = block.subarray(start, start + maxPayloadBytes);
      const isLast = start + part.length === block.length;
      this.frame(type, isLast ? flags | frameFlag.endHeaders : flags, streamId, part);
      type = frameType.continuation;
      flags = 0;
    }
  }

  resetStream(streamId: number, code: ErrorCode): void {
    this.frame(frameType.rstStream, 0, streamId, uint32(code));
  }

  windowUpdate(streamId: number, increment: number): void {
    this.frame(frameType.windowUpdate, 0, streamId, uint32(increment));
  }

  goaway(lastStreamId: number, code: ErrorCode, message = ''): void {
    const payload = Buffer.concat([uint32(lastStreamId), uint32(code), Buffer.from(message)]);
    this.frame(frameType.goaway, 0, 0, payload);
  }

  /** Passes all frames to the socket. */
  flush(): void {
    if (this.flushed === this.reserved || this.isEnded) return;
    const bytes = this.buffer.subarray(this.flushed, this.reserved);
    this.flushed = this.reserved;
    this.writtenBytes += bytes.length;
    // A callback costs a tick of its own, and only the end of a congestion needs one.
    const mayCongest = this.isCongested || this.socket.writableLength + bytes.length > congestionBytes / 2;
    this.socket.write(bytes, mayCongest ? this.onWritten : undefined);
    if (this.socket.writableLength > congestionBytes) this.isCongested = true;
    // The kernel usually copies the bytes at once, which frees the buffer. Other streams can pass them on without a copy.
    if (this.socket.writableLength === 0 && this.socket instanceof Socket) this.rewind();
  }

  /** Calls back when the socket has the frames written so far. */
  afterFlush(callback: () => void): void {
    this.flushCallbacks.push(callback);
  }

  /** Sends what was written, then nothing more. */
  end(): void {
    this.flush();
    this.isEnded = true;
  }

  private readonly flushTurn = (): void => {
    this.isFlushDue = false;
    this.flush();
    if (this.flushCallbacks.length === 0) return;
    const callbacks = this.flushCallbacks;
    this.flushCallbacks = [];
    for (const callback of callbacks) callback();
  };

  private readonly onWritten = (): void => {
    if (!this.isCongested || this.socket.writableLength > congestionBytes / 2) return;
    this.isCongested = false;
    this.onDrain();
  };

  /** Busy connections get larger buffers. */
  private replaceBuffer(length: number): void {
    this.flush();
    const size = Math.min(maxSlabBytes, Math.max(2 * this.buffer.length, length));
    if (this.reserved > 0 || size > this.buffer.length) this.buffer = Buffer.allocUnsafeSlow(size);
    this.rewind();
  }

  private rewind(): void {
    this.flushed = 0;
    this.reserved = 0;
  }
}

function uint32(value: number): Buffer {
  const bytes = Buffer.allocUnsafe(4);
  writeUint32(bytes, 0, value);
  return bytes;
}
