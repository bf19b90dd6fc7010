import { gunzipSync, inflateSync } from 'node:zlib';
import { readUint32 } from './frames.js';
import { statusCode } from './status-code.js';

/** Each message follows a byte that marks compression, and its length in four bytes. */
export const messagePrefixBytes = 5;

/** Ends a call with this status. Thrown while a message is received. */
export class CallError extends Error {
  constructor(
    readonly code: number,
    message: string,
  ) {
    super(message);
    this.name = 'CallError';
  }
}

export type Encoding = 'identity' | 'gzip' | 'deflate';

/** The buffer of a message starts with this size at most and grows with what arrives: a client can announce any length. */
const firstBufferBytes = 16_384;
const noBytes = Buffer.alloc(0);

/** Assembles the messages of one call. */
export class MessageReader {
  private readonly prefix = Buffer.alloc(messagePrefixBytes);
  private prefixBytes = 0;
  private message = noBytes;
  private messageBytes = 0;
  private takesMore = true;

  constructor(
    private readonly encoding: Encoding,
    private readonly limitBytes: number,
    /** Returns whether it takes a further message now. */
    private readonly onMessage: (message: Buffer) => boolean,
  ) {}

  /** Bytes held for a message that is not complete. */
  get heldBytes(): number {
    return this.message.length;
  }

  /** The length of the message that is not complete; 0 if it is not known. */
  get expectedBytes(): number {
    return this.prefixBytes < messagePrefixBytes ? 0 : readUint32(this.prefix, 1);
  }

  get isBetweenMessages(): boolean {
    return this.prefixBytes === 0;
  }

  /** Returns the offset behind what was read: `end`, unless `onMessage` took no more. @throws CallError */
  push(chunk: Buffer, start: number, end: number): number {
    let offset = start;
    while (offset < end) {
      if (this.prefixBytes < messagePrefixBytes) {
        while (this.prefixBytes < messagePrefixBytes && offset < end)
          this.prefix[this.prefixBytes++] = chunk[offset++] ?? 0;
        if (this.prefixBytes < messagePrefixBytes) break;
      }
      offset += this.pushMessage(chunk, offset, end);
      if (this.isBetweenMessages && !this.takesMore) break;
    }
    return offset;
  }

  /** Returns the number of bytes that belong to the current message. */
  private pushMessage(chunk: Buffer, start: number, end: number): number {
    const length = readUint32(this.prefix, 1);
    if (length > this.limitBytes) throw tooLarge(String(length), this.limitBytes);
    const used = Math.min(end - start, length - this.messageBytes);
    if (used < length) {
      this.makeRoom(this.messageBytes + used, length);
      chunk.copy(this.message, this.messageBytes, start, start + used);
    }
    this.messageBytes += used;
    if (this.messageBytes < length) return used;
    const message = used === length ? chunk.subarray(start, start + used) : this.message.subarray(0, length);
    this.message = noBytes;
    this.messageBytes = 0;
    this.prefixBytes = 0;
    this.takesMore = this.onMessage(
      decodeMessage(this.prefix[0] ?? 0, message, this.encoding, this.limitBytes),
    );
    return used;
  }

  private makeRoom(needed: number, length: number): void {
    if (needed <= this.message.length) return;
    const size = Math.min(length, Math.max(needed, 2 * this.message.length, firstBufferBytes));
    const larger = Buffer.allocUnsafeSlow(size);
    this.message.copy(larger, 0, 0, this.messageBytes);
    this.message = larger;
  }
}

/** The text of gRPC for Go, which clients of etcd know. */
const tooLarge = (length: string, limitBytes: number): CallError =>
  new CallError(
    statusCode.resourceExhausted,
    `grpc: received message larger than max (${length} vs. ${limitBytes})`,
  );

/** @throws CallError */
export function decodeMessage(flag: number, message: Buffer, encoding: Encoding, limitBytes: number): Buffer {
  if (flag === 0) return message;
  if (flag !== 1 || encoding === 'identity')
    throw new CallError(
      statusCode.invalidArgument,
      `the message has the compression flag ${flag} without an encoding`,
    );
  try {
    const decompress = encoding === 'gzip' ? gunzipSync : inflateSync;
    return decompress(message, { maxOutputLength: limitBytes });
  } catch (error) {
    if (error instanceof RangeError) throw tooLarge('more after decompression', limitBytes);
    throw new CallError(statusCode.invalidArgument, `the message is not valid ${encoding}`);
  }
}
