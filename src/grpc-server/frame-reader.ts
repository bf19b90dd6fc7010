import {
  ConnectionError,
  errorCode,
  frameHeaderBytes,
  maxPayloadBytes,
  readUint24,
  readUint32,
} from './frames.js';

export const preface = Buffer.from('PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n', 'latin1');

/** Handles one frame, whose payload lies in `buffer` from `start` to `end`. */
export type OnFrame = (
  type: number,
  flags: number,
  streamId: number,
  buffer: Buffer,
  start: number,
  end: number,
) => void;

/**
 * Splits the bytes of a connection into frames. A frame that lies within one chunk is handled in place. Only a frame that
 * continues in the next chunk is copied, into a buffer that is never used again.
 */
export class FrameReader {
  /** Bytes of the preface that arrived. */
  private prefaceBytes: number;
  private readonly header = Buffer.alloc(frameHeaderBytes);
  private headerBytes = 0;
  private payload: Buffer | undefined;
  private payloadBytes = 0;

  constructor(
    private readonly onFrame: OnFrame,
    sender: 'client' | 'server' = 'client',
  ) {
    this.prefaceBytes = sender === 'client' ? 0 : preface.length;
  }

  /** @throws ConnectionError */
  push(chunk: Buffer): void {
    let offset = this.prefaceBytes < preface.length ? this.checkPreface(chunk) : 0;
    if (this.headerBytes > 0) offset = this.completeFrame(chunk, offset);
    while (chunk.length - offset >= frameHeaderBytes) {
      const start = offset + frameHeaderBytes;
      const end = start + payloadLength(chunk, offset);
      if (end > chunk.length) break;
      this.handle(chunk, offset, chunk, start, end);
      offset = end;
    }
    if (offset < chunk.length) this.completeFrame(chunk, offset);
  }

  private checkPreface(chunk: Buffer): number {
    const end = Math.min(chunk.length, preface.length - this.prefaceBytes);
    for (let offset = 0; offset < end; offset += 1) {
      if (chunk[offset] !== preface[this.prefaceBytes])
        throw new ConnectionError(errorCode.protocolError, 'the client does not speak HTTP/2');
      this.prefaceBytes += 1;
    }
    return end;
  }

  /** Copies bytes until the frame is complete, and handles it. Returns the offset of the next frame. */
  private completeFrame(chunk: Buffer, start: number): number {
    const headerEnd = Math.min(chunk.length, start + frameHeaderBytes - this.headerBytes);
    this.headerBytes += chunk.copy(this.header, this.headerBytes, start, headerEnd);
    if (this.headerBytes < frameHeaderBytes) return headerEnd;
    this.payload ??= Buffer.allocUnsafe(payloadLength(this.header, 0));
    const end = Math.min(chunk.length, headerEnd + this.payload.length - this.payloadBytes);
    this.payloadBytes += chunk.copy(this.payload, this.payloadBytes, headerEnd, end);
    if (this.payloadBytes < this.payload.length) return end;
    const { payload } = this;
    this.payload = undefined;
    this.headerBytes = 0;
    this.payloadBytes = 0;
    this.handle(this.header, 0, payload, 0, payload.length);
    return end;
  }

  private handle(header: Buffer, offset: number, payload: Buffer, start: number, end: number): void {
    const streamId = readUint32(header, offset + 5) & 0x7fff_ffff;
    this.onFrame(header[offset + 3] ?? 0, header[offset + 4] ?? 0, streamId, payload, start, end);
  }
}

function payloadLength(header: Buffer, offset: number): number {
  const length = readUint24(header, offset);
  if (length > maxPayloadBytes)
    throw new ConnectionError(errorCode.frameSizeError, `a frame of ${length} bytes exceeds the limit`);
  return length;
}
