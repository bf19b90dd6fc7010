import { frameHeaderBytes, frameType, writeFrameHeader, writeUint32 } from './frames.js';
import { messagePrefixBytes } from './message-reader.js';
import { Stream } from './stream.js';

/** A longer message is not sent in one piece. */
export const smallMessageBytes = 8192;

/** A stream that sends gRPC messages. */
export abstract class MessageStream extends Stream {
  /** Returns false if flow control holds back a part of the message. */
  protected sendMessage(message: Uint8Array, onSent: (() => void) | undefined): boolean {
    const { writer } = this.host;
    if (message.length <= smallMessageBytes && this.canSend(messagePrefixBytes + message.length)) {
      const offset = writer.reserve(frameHeaderBytes + messagePrefixBytes + message.length);
      this.writeMessage(writer.buffer, offset, message);
      if (onSent !== undefined) writer.afterFlush(onSent);
      return true;
    }
    const prefix = Buffer.alloc(messagePrefixBytes);
    writeUint32(prefix, 1, message.length);
    this.queueData(prefix, message.length === 0 ? onSent : undefined);
    if (message.length > 0) this.queueData(message, onSent);
    return !this.isHeldBack;
  }

  /** Writes a message in one frame. Returns the offset behind it. */
  protected writeMessage(buffer: Buffer, offset: number, message: Uint8Array): number {
    const bytes = messagePrefixBytes + message.length;
    const start = writeFrameHeader(buffer, offset, bytes, frameType.data, 0, this.id);
    buffer[start] = 0;
    writeUint32(buffer, start + 1, message.length);
    buffer.set(message, start + messagePrefixBytes);
    this.sendWindow -= bytes;
    this.host.sendQueue.window -= bytes;
    this.host.overhead.progress();
    return start + bytes;
  }
}
