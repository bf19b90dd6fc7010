import type { Duplex } from 'node:stream';
import type { EvictingPool } from '../runtime/evicting-pool.js';
import type { Deadline, Deadlines } from './deadlines.js';
import type {
  CallStatus,
  FlowControl,
  MessageInParts,
  MetadataEntry,
  MethodHandler,
  RequestMetadata,
  ServerCall,
  StreamReceiver,
  TimeLimit,
} from './call.js';
import {
  ConnectionError,
  errorCode,
  frameFlag,
  frameHeaderBytes,
  frameType,
  readUint32,
  writeFrameHeader,
  writeUint32,
} from './frames.js';
import { HeldData } from './held-data.js';
import { encodeFields } from './hpack.js';
import { isLastPart, type MessagePart } from './message-parts.js';
import { CallError, MessageReader, messagePrefixBytes, type Encoding } from './message-reader.js';
import { MessageStream, smallMessageBytes } from './message-stream.js';
import { statusFields, toFields } from './metadata.js';
import { statusCode } from './status-code.js';
import { callBytes, type StreamHost } from './stream.js';
import { narrowWindowBytes, type Uploads } from './uploads.js';

/** Parts can come from the disk, and a fast client would take a whole response in one turn of the event loop. */
const partsPerTurnBytes = 256 * 1024;

/** What the headers of a request define. Calls with the same headers share it. */
export interface CallHead {
  readonly path: string;
  readonly metadata: RequestMetadata;
  readonly handler: MethodHandler;
  readonly timeoutMs: number | undefined;
  readonly encoding: Encoding;
  /** The size of the fields, counted as in RFC 7541. */
  readonly fieldBytes: number;
}

export interface CallOptions {
  readonly deadlines: Deadlines;
  /** The incomplete and paused requests of all connections. */
  readonly heldRequests: EvictingPool<GrpcCall>;
  readonly receiveLimitBytes: number;
  /** Called with what a handler throws. */
  readonly onHandlerError: (error: unknown, path: string) => void;
  readonly onSlowRequest?: ((path: string) => void) | undefined;
}

const responseFields = [
  { name: ':status', value: '200' },
  { name: 'content-type', value: 'application/grpc' },
];
const responseHeaders = encodeFields(responseFields);
const okTrailers = encodeFields(statusFields({ code: statusCode.ok }));

const encodedTrailers = new WeakMap<readonly MetadataEntry[], Buffer>();

/** The trailers of a call that succeeded. Encodes each array of metadata once. */
function okTrailersWith(metadata: readonly MetadataEntry[] | undefined): Buffer {
  if (metadata === undefined) return okTrailers;
  const known = encodedTrailers.get(metadata);
  if (known !== undefined) return known;
  const trailers = encodeFields(statusFields({ code: statusCode.ok, metadata }));
  encodedTrailers.set(metadata, trailers);
  return trailers;
}

/** A part of a message that counts as overhead, unless the message is complete. */
const smallPartBytes = 256;
const slowRequestMs = 50;

/** One call of gRPC, on a stream of HTTP/2. */
export class GrpcCall extends MessageStream implements ServerCall, FlowControl {
  uploads: Uploads | undefined;
  onCancel: (() => void) | undefined;
  private areHeadersSent = false;
  private reader: MessageReader | undefined;
  private receiver: StreamReceiver | undefined;
  /** The message of a `single` method, until the client ends the request. */
  private message: Buffer | undefined;
  private heldBytes = 0;
  private firstPartMs: number | undefined;
  private isPaused = false;
  /** What has arrived since a pause and is not delivered yet. */
  private held: HeldData | undefined;
  private delivery: NodeJS.Immediate | undefined;
  /** Parts of a reply are missing. */
  private isWithinMessage = false;
  /** The status waits behind postponed replies. */
  private isEnding = false;
  private deadline: Deadline | undefined;
  private startMs: number | undefined;
  private code: number = statusCode.cancelled;

  constructor(
    id: number,
    host: StreamHost,
    private readonly head: CallHead,
    private readonly options: CallOptions,
  ) {
    super(id, host);
  }

  get path(): string {
    return this.head.path;
  }

  get metadata(): RequestMetadata {
    return this.head.metadata;
  }

  get socket(): Duplex {
    return this.host.socket;
  }

  get flow(): FlowControl {
    return this;
  }

  override isUpload(): boolean {
    return this.head.handler.request === 'single' && this.message === undefined;
  }

  get timeLimit(): TimeLimit {
    return this;
  }

  get timeoutMs(): number | undefined {
    return this.head.timeoutMs;
  }

  get remainingMs(): number {
    return (this.deadline?.atMs ?? Infinity) - performance.now();
  }

  override get memoryBytes(): number {
    return callBytes + this.head.fieldBytes;
  }

  protected override isReceivingLater(): boolean {
    return this.isPaused || this.held !== undefined;
  }

  get isBackedUp(): boolean {
    return this.host.sendQueue.isFull || this.host.sendQueue.hasPostponed(this);
  }

  private get receiveLimitBytes(): number {
    return this.head.handler.receiveLimitBytes ?? this.options.receiveLimitBytes;
  }

  start(): void {
    const { timeoutMs, handler } = this.head;
    this.startMs = handler.observer?.onStart(this);
    if (timeoutMs !== undefined) this.deadline = this.options.deadlines.add(this, timeoutMs);
    if (handler.request === 'single') return;
    try {
      this.receiver = handler.open(this);
    } catch (error) {
      this.fail(error);
    }
  }

  receive(chunk: Buffer, start: number, end: number): void {
    if (this.isFinished) {
      this.host.overhead.add();
      return;
    }
    try {
      if (this.isReceivingLater()) {
        if (end - start < messagePrefixBytes) this.host.overhead.add();
        this.hold(chunk, start, end);
        return;
      }
      const first = start + messagePrefixBytes;
      if (this.reader?.isBetweenMessages !== false && first <= end && chunk[start] === 0) {
        const length = readUint32(chunk, start + 1);
        if (length === end - first && length <= this.receiveLimitBytes) {
          this.receiveMessage(chunk.subarray(first, end));
          return;
        }
      }
      this.receivePart(chunk, start, end);
    } catch (error) {
      this.fail(error);
    }
  }

  private receivePart(chunk: Buffer, start: number, end: number): void {
    // A client gains nothing by small frames, but each costs work.
    if (end - start < smallPartBytes) this.host.overhead.add();
    const offset = this.read(chunk, start, end);
    if (offset < end && !this.isFinished) this.hold(chunk, offset, end);
    else this.countHeldBytes();
    if (!this.isUpload() || this.isFinished || this.reader?.isBetweenMessages !== false) return;
    const { expectedBytes } = this.reader;
    if (messagePrefixBytes + expectedBytes > narrowWindowBytes) {
      this.uploads = this.host.uploads;
      this.uploads?.add(this, expectedBytes);
    } else if (expectedBytes > 0) {
      // Padding counts against the window too.
      this.widen();
    }
  }

  /** Delivers messages until the call is paused. Returns the offset behind what was read. */
  private read(chunk: Buffer, start: number, end: number): number {
    this.reader ??= new MessageReader(this.head.encoding, this.receiveLimitBytes, (message) => {
      if (!this.isFinished) this.receiveMessage(message);
      return !this.isPaused;
    });
    return this.reader.push(chunk, start, end);
  }

  private hold(chunk: Buffer, start: number, end: number): void {
    this.held ??= new HeldData();
    this.held.add(chunk, start, end);
    this.countHeldBytes();
  }

  pause(): void {
    this.isPaused = true;
  }

  resume(): void {
    if (!this.isPaused) return;
    this.isPaused = false;
    this.deliverLater();
  }

  /** Delivers one block in each turn, because a window can hold hundreds of thousands of messages. */
  private deliverLater(): void {
    this.delivery ??= setImmediate(() => {
      this.delivery = undefined;
      if (this.isPaused || this.isFinished) return;
      try {
        this.deliverBlock();
      } catch (error) {
        this.fail(error);
      }
    });
  }

  private deliverBlock(): void {
    const { held } = this;
    held?.readBlock((chunk, start, end) => this.read(chunk, start, end));
    if (this.isFinished) return;
    this.countHeldBytes();
    if (held !== undefined && held.heldBytes > 0) {
      this.deliverLater();
      return;
    }
    this.held = undefined;
    if (held !== undefined && this.isRemoteEnded) this.receiveEnd();
    else this.extendReceiveWindow();
  }

  private receiveMessage(message: Buffer): void {
    this.host.overhead.progress();
    if (this.receiver !== undefined) {
      this.receiver.onMessage(message);
      return;
    }
    if (this.message !== undefined)
      throw new CallError(statusCode.invalidArgument, 'the method accepts only one request message');
    if (this.isRemoteEnded) {
      this.message = message;
      return;
    }
    // Some clients need room in the window even for the empty frame that ends a request.
    if (messagePrefixBytes + message.length >= narrowWindowBytes) this.widen();
    // A client can take long to end its request, so its message must not hold a whole chunk.
    this.message = Buffer.from(message);
    this.countHeldBytes();
  }

  /** Counts the bytes of requests that are incomplete or held. */
  private countHeldBytes(): void {
    if (this.isEnded) return;
    const { host } = this;
    const waiting = this.isRemoteEnded ? 0 : (this.message?.length ?? 0);
    const bytes = waiting + (this.reader?.heldBytes ?? 0) + (this.held?.heldBytes ?? 0);
    host.requestBytes += bytes - this.heldBytes;
    this.heldBytes = bytes;
    if (host.requestBytes > host.maxRequestBytes)
      throw new CallError(
        statusCode.resourceExhausted,
        'too much incomplete request data on this connection',
      );
    this.options.heldRequests.set(this, bytes);
    if (bytes < narrowWindowBytes / 2 || this.receiver !== undefined) return;
    const nowMs = performance.now();
    if (nowMs - (this.firstPartMs ??= nowMs) >= slowRequestMs) this.options.onSlowRequest?.(this.path);
  }

  receiveEnd(): void {
    if (this.isFinished || this.held !== undefined) return;
    const { handler } = this.head;
    try {
      if (this.reader?.isBetweenMessages === false)
        throw new CallError(statusCode.invalidArgument, 'the request ended in the middle of a message');
      if (this.receiver !== undefined) this.receiver.onHalfClose();
      else if (handler.request === 'single') {
        const { message } = this;
        if (message === undefined)
          throw new CallError(statusCode.invalidArgument, 'the request has no message');
        this.message = undefined;
        if (this.heldBytes > 0) this.countHeldBytes();
        handler.handle(message, this);
        // The handler may just have paused the next ones.
        this.uploads?.delete(this);
      }
    } catch (error) {
      this.fail(error);
    }
  }

  private fail(error: unknown): void {
    if (error instanceof ConnectionError) throw error;
    if (error instanceof CallError) {
      this.cancel({ code: error.code, message: error.message });
      return;
    }
    const { onCancel } = this;
    // Later replies would hide from the client that one is missing.
    this.host.sendQueue.dropPostponed(this);
    this.sendStatus({ code: statusCode.unknown, message: 'the handler failed' });
    this.options.onHandlerError(error, this.path);
    if (onCancel !== undefined) this.guard(onCancel);
  }

  override cancelByServer(): void {
    this.cancel({ code: statusCode.unavailable, message: 'the server is shutting down' });
  }

  expire(): void {
    this.cancel({ code: statusCode.deadlineExceeded, message: 'deadline exceeded' });
  }

  /** Ends the call before its handler did. */
  cancel(status: CallStatus): void {
    const { onCancel } = this;
    this.onCancel = undefined;
    this.code = status.code;
    // The clients of etcd give up a watch that is reset as cancelled, although another server could continue it.
    const resetCode = status.code === statusCode.unavailable ? errorCode.internalError : errorCode.cancel;
    // A client that does not take what is queued would not receive the status either.
    if (this.isHeldBack || this.isWithinMessage) this.reset(resetCode);
    else this.sendStatus(status);
    if (onCancel !== undefined) this.guard(onCancel);
  }

  whenTaken(send: () => void): void {
    if (this.isEnding) return;
    const { sendQueue } = this.host;
    if (!this.isBackedUp) send();
    else if (!this.isFinished) {
      sendQueue.postpone(this, () => {
        try {
          send();
        } catch (error) {
          this.fail(error);
        }
      });
    }
  }

  sendMetadata(metadata: readonly MetadataEntry[]): void {
    if (this.areHeadersSent || this.isFinished) return;
    this.areHeadersSent = true;
    const block =
      metadata.length === 0 ? responseHeaders : encodeFields([...responseFields, ...toFields(metadata)]);
    this.host.writer.headers(this.id, block, false);
  }

  send(message: Uint8Array, onSent?: () => void): boolean {
    if (this.isFinished) return true;
    if (!this.areHeadersSent) this.sendMetadata([]);
    return this.sendMessage(message, onSent);
  }

  sendMessagePart(part: MessagePart, onSent?: () => void): void {
    if (this.isFinished) return;
    if (part.offset === 0) this.beginMessage(part.messageBytes);
    this.isWithinMessage = !isLastPart(part);
    this.queueData(part.bytes, onSent);
  }

  end(status: CallStatus): void {
    if (this.isEnding) return;
    const { sendQueue } = this.host;
    this.isEnding = sendQueue.hasPostponed(this);
    if (this.isEnding) sendQueue.postpone(this, () => this.sendStatus(status));
    else this.sendStatus(status);
  }

  private sendStatus(status: CallStatus): void {
    if (this.isFinished) return;
    this.code = status.code;
    this.onCancel = undefined;
    if (this.isWithinMessage) {
      // No status can follow half a message. The clients of etcd resume their watches after this error.
      this.reset(errorCode.internalError);
      return;
    }
    // Only errors may come without separate headers.
    if (status.code === statusCode.ok) this.sendMetadata([]);
    const fields = statusFields(status);
    if (this.areHeadersSent) this.finish(encodeFields(fields));
    else this.finish(encodeFields([...responseFields, ...fields]));
  }

  reply(message: Uint8Array | MessageInParts, trailers?: readonly MetadataEntry[]): void {
    if (this.isFinished) return;
    if (!(message instanceof Uint8Array)) {
      this.replyInParts(message, trailers);
      return;
    }
    const lastBlock = okTrailersWith(trailers);
    const isSmall = Math.max(message.length, lastBlock.length) <= smallMessageBytes;
    const { writer } = this.host;
    const hasUsualHeaders = !this.areHeadersSent && !writer.isTableUpdateDue;
    if (!hasUsualHeaders || !isSmall || !this.canSend(messagePrefixBytes + message.length)) {
      this.send(message);
      this.end({ code: statusCode.ok, ...(trailers === undefined ? {} : { metadata: trailers }) });
      return;
    }
    const headBytes = 3 * frameHeaderBytes + responseHeaders.length + lastBlock.length;
    let offset = writer.reserve(headBytes + messagePrefixBytes + message.length);
    const { buffer } = writer;
    offset = this.writeBlock(buffer, offset, responseHeaders, frameFlag.endHeaders);
    offset = this.writeMessage(buffer, offset, message);
    this.writeBlock(buffer, offset, lastBlock, frameFlag.endHeaders | frameFlag.endStream);
    this.onCancel = undefined;
    this.code = statusCode.ok;
    this.close();
  }

  /**
   * Takes the next part when the client has taken the one before, so only one needs memory. The first long part is taken at once, because
   * the queue must count it before it admits the next reply.
   */
  private replyInParts(message: MessageInParts, trailers: readonly MetadataEntry[] = []): void {
    const { length, parts } = message;
    const iterator = parts[Symbol.iterator]();
    let takenBytes = 0;
    const sendNext = (): void => {
      try {
        for (let turnBytes = 0; turnBytes < partsPerTurnBytes;) {
          if (this.isFinished) return;
          if (takenBytes >= smallMessageBytes && this.awaitsData(sendNext)) return;
          const part = iterator.next();
          if (part.done === true) {
            this.isWithinMessage = false;
            this.end({ code: statusCode.ok, metadata: trailers });
            return;
          }
          if (part.value.length === 0) {
            if (message.arrival === undefined) break;
            void message.arrival.then(sendNext);
            return;
          }
          turnBytes += part.value.length;
          takenBytes += part.value.length;
          this.queueData(part.value);
        }
        setImmediate(sendNext);
      } catch (error) {
        this.reset(errorCode.internalError);
        this.options.onHandlerError(error, this.path);
      }
    };
    this.beginMessage(length);
    sendNext();
  }

  private beginMessage(length: number): void {
    const prefix = Buffer.alloc(messagePrefixBytes);
    writeUint32(prefix, 1, length);
    this.sendMetadata([]);
    this.isWithinMessage = true;
    this.queueData(prefix);
  }

  private writeBlock(buffer: Buffer, offset: number, block: Buffer, flags: number): number {
    const start = writeFrameHeader(buffer, offset, block.length, frameType.headers, flags, this.id);
    buffer.set(block, start);
    return start + block.length;
  }

  protected onEnded(): void {
    if (this.startMs !== undefined) this.head.handler.observer?.onEnd(this.code, this.startMs, this);
    if (this.deadline !== undefined) this.options.deadlines.remove(this, this.deadline);
    this.uploads?.delete(this);
    if (this.heldBytes > 0) this.options.heldRequests.delete(this);
    this.host.requestBytes -= this.heldBytes;
    this.heldBytes = 0;
    this.message = undefined;
    this.reader = undefined;
    this.held = undefined;
    const { onCancel } = this;
    this.onCancel = undefined;
    if (onCancel !== undefined) this.guard(onCancel);
  }

  /** Runs code of the handler, whose errors must not end the connection. */
  private guard(run: () => void): void {
    try {
      run();
    } catch (error) {
      this.options.onHandlerError(error, this.path);
    }
  }
}
