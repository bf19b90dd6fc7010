import { Socket } from 'node:net';
import type { Duplex } from 'node:stream';
import type { Progress } from './call.js';
import {
  errorCode,
  frameFlag,
  frameType,
  maxPayloadBytes,
  maxWindowBytes,
  type ErrorCode,
} from './frames.js';
import type { FrameWriter } from './frame-writer.js';
import type { Overhead } from './overhead.js';
import type { QueuedStream, SendQueue } from './send-queue.js';
import { narrowWindowBytes, type Uploads } from './uploads.js';

/** The connection of a stream, as far as streams use it. */
export interface StreamHost {
  readonly socket: Duplex;
  readonly writer: FrameWriter;
  readonly sendQueue: SendQueue;
  readonly overhead: Overhead;
  /** Bytes that a client may send on a new stream. */
  readonly streamWindow: number;
  /** Absent at a client. */
  readonly uploads?: Uploads;
  /** Bytes of requests that are not complete, or wait for a paused call. */
  requestBytes: number;
  readonly maxRequestBytes: number;
  /** Removes a stream that has ended. Asks a client that still sends its request to stop. */
  remove(stream: Stream): void;
}

interface QueuedData {
  readonly bytes: Uint8Array;
  offset: number;
  onSent: (() => void) | undefined;
}

/** A stream sends this much before the next waiting stream has its turn. */
const turnBytes = 4 * maxPayloadBytes;

/** The approximate memory of an open call with its handler, such as a watch, without its headers. */
export const callBytes = 8192;

/** One stream of HTTP/2: a request, and its response under flow control. */
export abstract class Stream implements QueuedStream {
  /** The client has sent its last frame. */
  isRemoteEnded = false;
  /** Nothing can be sent any more. */
  isEnded = false;
  sendWindow: number;
  /** The queued data that has been sent. */
  takenBytes = 0;
  /** Ignores a narrow initial window, because data can be on its way when that is announced. */
  private receiveWindow: number;
  private fullWindow: number;
  /** What `widen` has added. The client keeps it when the initial window is restored. */
  private addedWindow = 0;
  /** Bytes that the request still has by its `content-length`, if it has one. */
  bytesLeft: number | undefined;
  private queue: QueuedData[] | undefined;
  private trailers: Uint8Array | undefined;

  constructor(
    readonly id: number,
    protected readonly host: StreamHost,
  ) {
    this.sendWindow = host.sendQueue.streamWindow;
    this.receiveWindow = this.fullWindow = host.streamWindow;
  }

  /** Called once, after the headers of the request. */
  abstract start(): void;
  /** Receives a part of the request. The bytes stay valid, but hold the memory of a whole chunk. */
  abstract receive(chunk: Buffer, start: number, end: number): void;
  /** The client has ended the request. */
  abstract receiveEnd(): void;
  /** Called at the end of the stream, for whichever reason. */
  protected abstract onEnded(): void;

  /** What the stream counts as while it is open. Does not change. */
  get memoryBytes(): number {
    return callBytes;
  }

  /** Whether received data waits for the handler. */
  protected isReceivingLater(): boolean {
    return false;
  }

  /** Counts DATA against the window of the stream. */
  countReceived(length: number): void {
    this.receiveWindow -= length;
    if (this.receiveWindow + this.addedWindow < 0) this.reset(errorCode.flowControlError);
    else this.extendReceiveWindow();
  }

  /** Whether `Uploads` decides when the stream is widened. */
  isUpload(): boolean {
    return false;
  }

  /** Gives the stream its usual window, if the initial one is narrow. */
  widen(): void {
    const { uploads, streamWindow, writer } = this.host;
    if (uploads?.isNarrow !== true || this.addedWindow > 0 || this.isRemoteEnded || this.isEnded) return;
    this.addedWindow = streamWindow - narrowWindowBytes;
    writer.windowUpdate(this.id, this.addedWindow);
  }

  progress(): Progress {
    const { socket, writer, sendQueue } = this.host;
    const readBytes = socket instanceof Socket ? socket.bytesRead : 0;
    return { sentBytes: writer.writtenBytes, deliveredBytes: readBytes + sendQueue.acknowledgedBytes };
  }

  /** Lets the client send this much in a round trip. */
  enlargeWindow(bytes: number): void {
    this.fullWindow = Math.max(this.fullWindow, bytes);
  }

  protected extendReceiveWindow(): void {
    const usedBytes = this.fullWindow - this.receiveWindow;
    if (usedBytes <= this.host.streamWindow / 2 || this.isReceivingLater() || this.isRemoteEnded) return;
    this.host.writer.windowUpdate(this.id, usedBytes);
    this.receiveWindow = this.fullWindow;
  }

  /** Whether data of this length can be written at once. */
  protected canSend(length: number): boolean {
    return (
      this.queue === undefined &&
      length <= this.sendWindow &&
      length <= this.host.sendQueue.window &&
      !this.host.writer.isCongested
    );
  }

  /** Queues data, at least one byte. `bytes` must not change until `onSent`. */
  protected queueData(bytes: Uint8Array, onSent?: () => void): void {
    this.queue ??= [];
    this.queue.push({ bytes, offset: 0, onSent });
    this.host.sendQueue.count(bytes.length);
    this.host.sendQueue.schedule(this);
  }

  /** Returns false if all data has been sent. Otherwise `onSent` replaces the callback of the last data. */
  protected awaitsData(onSent: () => void): boolean {
    const last = this.queue?.at(-1);
    if (last !== undefined) last.onSent = onSent;
    return last !== undefined;
  }

  protected get isHeldBack(): boolean {
    return this.queue !== undefined || this.host.sendQueue.hasPostponed(this);
  }

  /** Nothing can follow what was sent, although some of it may be queued. */
  protected get isFinished(): boolean {
    return this.isEnded || this.trailers !== undefined;
  }

  /** Ends the response after all data, with these trailers unless they are empty. */
  protected finish(trailers: Uint8Array): void {
    if (this.queue !== undefined) {
      this.trailers = trailers;
      return;
    }
    if (trailers.length > 0) this.host.writer.headers(this.id, trailers, true);
    else this.host.writer.frame(frameType.data, frameFlag.endStream, this.id, trailers);
    this.close();
  }

  sendQueued(): void {
    const queue = this.queue ?? [];
    let turnLeft = turnBytes;
    let sent = 0;
    for (const data of queue) {
      turnLeft -= this.sendPart(data, turnLeft);
      if (data.offset < data.bytes.length) break;
      if (data.onSent !== undefined) this.host.writer.afterFlush(data.onSent);
      sent += 1;
    }
    queue.splice(0, sent);
    if (queue.length > 0) {
      // Without window of its own, the stream waits for WINDOW_UPDATE.
      if (this.sendWindow > 0) this.host.sendQueue.schedule(this);
      return;
    }
    this.queue = undefined;
    if (this.trailers !== undefined && !this.isEnded) this.finish(this.trailers);
  }

  /** Sends as much as the turn, flow control and the socket allow. Returns the number of bytes. */
  private sendPart(data: QueuedData, turnLeft: number): number {
    const { sendQueue, writer } = this.host;
    const start = data.offset;
    while (data.offset < data.bytes.length && !writer.isCongested) {
      const left = Math.min(data.bytes.length - data.offset, turnLeft - (data.offset - start));
      const length = Math.min(left, this.sendWindow, sendQueue.window, maxPayloadBytes);
      if (length <= 0) break;
      this.sendWindow -= length;
      sendQueue.window -= length;
      sendQueue.count(-length);
      this.host.overhead.progress();
      writer.frame(frameType.data, 0, this.id, data.bytes.subarray(data.offset, data.offset + length));
      data.offset += length;
      this.takenBytes += length;
    }
    return data.offset - start;
  }

  /** Resets the stream. */
  reset(code: ErrorCode): void {
    if (this.isEnded) return;
    this.host.writer.resetStream(this.id, code);
    this.isRemoteEnded = true;
    this.close();
  }

  /** The client reset the stream or disconnected. */
  closeByClient(): void {
    this.isRemoteEnded = true;
    this.close();
  }

  /** The server closes. */
  cancelByServer(): void {
    this.reset(errorCode.cancel);
  }

  /** Changes the flow control window towards the client. */
  extendWindow(bytes: number): void {
    this.sendWindow += bytes;
    if (this.sendWindow > maxWindowBytes) this.reset(errorCode.flowControlError);
    else if (this.queue !== undefined) this.host.sendQueue.schedule(this);
  }

  /** Ends the stream in both directions. */
  close(): void {
    if (this.isEnded) return;
    this.isEnded = true;
    for (const { bytes, offset } of this.queue ?? []) this.host.sendQueue.count(offset - bytes.length);
    this.queue = undefined;
    this.host.remove(this);
    this.onEnded();
    this.host.sendQueue.remove(this);
  }
}
