import type { DescMethod } from '@bufbuild/protobuf';
import type { Duplex } from 'node:stream';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { grpcPathOf } from '../api/etcd/http-routes.js';
import type {
  CallStatus,
  FlowControl,
  MessageInParts,
  RequestMetadata,
  ServerCall,
} from '../grpc-server/call.js';
import type { HttpExchange } from '../grpc-server/http-exchange.js';
import { isLastPart, type MessagePart } from '../grpc-server/message-parts.js';
import { statusCode } from '../grpc-server/status-code.js';
import type { EvictingPool } from '../runtime/evicting-pool.js';
import { endWithError, jsonType } from './errors.js';
import { FieldConverter, responseToJson } from './json-responses.js';
import type { Admit, ResponseRoom, Turn } from './response-room.js';

export interface GatewayCallOptions {
  readonly method: DescMethod;
  readonly metadata: RequestMetadata;
  readonly unreadResponses: EvictingPool<HttpExchange>;
  readonly room: ResponseRoom<HttpExchange>;
  readonly onFailure: (error: unknown) => void;
  /** Called once, with the gRPC status code. */
  readonly onEnded: (code: number) => void;
}

const noBytes: Buffer = Buffer.alloc(0);

const shortMessageBytes = 32 * 1024;
/** Each part has about 64 KiB. */
const partsPerTurn = 4;

const alwaysGatheredBytes = 4 * 1024 * 1024;
/** Of the memory for unread responses. */
const gatheredFraction = 1 / 4;

/** Whether a message that arrives in parts can still be written as one chunk. A long one shares a limit with all unread responses. */
const mayGather = ({ messageBytes, offset }: MessagePart, unread: EvictingPool<HttpExchange>): boolean =>
  messageBytes <= alwaysGatheredBytes ||
  unread.usedBytes + messageBytes - offset < gatheredFraction * unread.limitBytes;

/** A line whose message arrives in parts. */
interface OpenLine {
  readonly converter: FieldConverter;
  readonly gathered: Buffer[];
  gatheredBytes: number;
  isPartlyWritten: boolean;
}

/** Presents an HTTP exchange to the handler of a method as a gRPC call, and sends its responses as JSON. */
export class GatewayCall implements ServerCall, FlowControl {
  readonly path: string;
  readonly metadata: RequestMetadata;
  readonly socket: Duplex;
  readonly flow: FlowControl = this;
  onCancel: (() => void) | undefined;
  readonly #isUnary: boolean;
  #isEnded = false;
  #hasBegun = false;
  #sending = Promise.resolve();
  #unsentCount = 0;
  readonly #postponed: (() => void)[] = [];
  /** The last part of a unary response waits for the status, so that a short response needs only one write. */
  #lastPart = noBytes;
  #line: OpenLine | undefined;
  #turn: Turn | undefined;
  #isPaused = false;
  #onResume: (() => void) | undefined;

  constructor(
    private readonly exchange: HttpExchange,
    private readonly options: GatewayCallOptions,
  ) {
    this.path = grpcPathOf(options.method);
    this.metadata = options.metadata;
    this.socket = exchange.socket;
    this.#isUnary = options.method.methodKind === 'unary';
    exchange.onClose = () => {
      options.unreadResponses.set(exchange, 0);
      this.#settle(statusCode.cancelled);
    };
  }

  isEnded(): boolean {
    return this.#isEnded;
  }

  get isBackedUp(): boolean {
    return this.#unsentCount > 0;
  }

  pause(): void {
    this.#isPaused = true;
  }

  resume(): void {
    this.#isPaused = false;
    this.#onResume?.();
  }

  /** Resolves in a later turn, when the handler accepts another request or the call has ended. */
  async ready(): Promise<void> {
    await nextTurn();
    while (this.#isPaused && !this.#isEnded) await new Promise<void>((resolve) => (this.#onResume = resolve));
  }

  whenTaken(send: () => void, expectedBytes = 0): void {
    if (this.#isEnded) return;
    if (this.isBackedUp) this.#postponed.push(() => this.whenTaken(send, expectedBytes));
    else if (expectedBytes <= shortMessageBytes) send();
    else this.#enqueue(() => this.#encodeInTurn(send, expectedBytes), undefined);
  }

  /** The message that `send` adds inherits the turn. */
  async #encodeInTurn(send: () => void, expectedBytes: number): Promise<void> {
    await this.#takeTurn(expectedBytes);
    try {
      if (!this.#isEnded) send();
    } finally {
      if (this.#unsentCount === 1) this.#endTurn();
    }
  }

  async #takeTurn(messageBytes: number): Promise<void> {
    this.#turn = await this.options.room.takeTurn(messageBytes);
    if (!this.#isEnded) await nextTurn();
  }

  #endTurn(): void {
    this.#turn?.end();
    this.#turn = undefined;
  }

  sendMetadata(): void {
    // The etcd API has no metadata in its responses.
  }

  send(message: Uint8Array | MessageInParts, onSent?: () => void): boolean {
    if (this.#isEnded) return true;
    const parts = responseToJson(this.options.method.output, message);
    this.#enqueue(
      () => (this.#isUnary ? this.#sendBody(parts, message) : this.#sendLine(parts, message.length)),
      onSent,
    );
    return false;
  }

  sendMessagePart(part: MessagePart, onSent?: () => void): void {
    this.#enqueue(() => this.#continueLine(part), onSent);
  }

  #enqueue(send: () => Promise<void>, onSent: (() => void) | undefined): void {
    this.#unsentCount += 1;
    this.#sending = this.#sending
      .then(async () => {
        await send();
        this.#unsentCount -= 1;
        while (!this.isBackedUp && this.#postponed.length > 0) this.#postponed.shift()?.();
        if (!this.#isEnded) onSent?.();
      })
      .catch((error: unknown) => this.fail(error));
  }

  reply(message: Uint8Array | MessageInParts): void {
    this.send(message);
    this.end({ code: statusCode.ok });
  }

  end(status: CallStatus): void {
    this.onCancel = undefined;
    this.whenTaken(() => this.cancel(status));
  }

  /**
   * Ends the call at once, and notifies a handler that has not ended it.
   * @param isOfRequest the handler has not run, so even the error of a streaming method is a plain body
   */
  cancel(status: CallStatus, isOfRequest = false): void {
    if (!this.#settle(status.code)) return;
    const { exchange } = this;
    if (this.#line?.isPartlyWritten === true) exchange.abort();
    else if (status.code === statusCode.ok) {
      this.#begin(this.#lastPart);
      exchange.end(this.#lastPart);
    } else if (!this.#hasBegun)
      endWithError(exchange, status, this.#isUnary || isOfRequest ? 'body' : 'first-line');
    else if (this.#isUnary) exchange.abort();
    else endWithError(exchange, status, 'later-line');
  }

  fail(error: unknown): void {
    this.options.onFailure(error);
    this.cancel({ code: statusCode.unknown, message: 'the handler failed' });
  }

  /** Returns whether the call was open. */
  #settle(code: number): boolean {
    if (this.#isEnded) return false;
    this.#isEnded = true;
    this.#postponed.length = 0;
    this.resume();
    this.options.onEnded(code);
    try {
      this.onCancel?.();
    } catch (error) {
      this.options.onFailure(error);
    }
    return true;
  }

  async #sendBody(parts: Iterable<Buffer>, message: Uint8Array | MessageInParts): Promise<void> {
    if (this.#turn === undefined && message.length > shortMessageBytes) await this.#takeTurn(message.length);
    try {
      await this.#sendParts(parts, message);
      // The status follows at once, and the last part cannot wait for room after it.
      if (this.#turn !== undefined) await this.#beginWithRoom(this.#lastPart, this.#turn.admit);
    } finally {
      this.#endTurn();
    }
  }

  async #sendParts(parts: Iterable<Buffer>, message: Uint8Array | MessageInParts): Promise<void> {
    for (const part of parts) {
      if (part.length > 0) {
        const previous = this.#lastPart;
        this.#lastPart = part;
        if (previous.length > 0) await this.#write(previous);
      } else if (!(message instanceof Uint8Array)) {
        // Other calls must not wait for another group.
        if (message.arrival !== undefined) this.#endTurn();
        await (message.arrival ?? nextTurn());
      }
      if (this.#isEnded) return;
    }
  }

  /** Some clients parse each chunk as one JSON value, so a line is written at once, however long it is. */
  async #sendLine(parts: Iterable<Buffer>, messageBytes: number): Promise<void> {
    if (this.#turn === undefined && messageBytes > shortMessageBytes) await this.#takeTurn(messageBytes);
    let line: Buffer;
    try {
      line = await this.#lineOf(parts);
      await this.#beginWithRoom(line, (this.#turn ?? this.options.room).admit);
    } finally {
      this.#endTurn();
    }
    await this.#writeBegun(line);
  }

  async #lineOf(parts: Iterable<Buffer>): Promise<Buffer> {
    const line: Buffer[] = [Buffer.from('{"result":')];
    for (const part of parts) {
      line.push(part);
      if (part.length === 0 || line.length % partsPerTurn === 0) await nextTurn();
      if (this.#isEnded) return noBytes;
    }
    return Buffer.concat([...line, Buffer.from('}\n')]);
  }

  /** As `#sendLine`, as far as the memory allows. */
  async #continueLine(part: MessagePart): Promise<void> {
    if (this.#isEnded) return;
    const { method, unreadResponses } = this.options;
    this.#line ??= {
      converter: new FieldConverter(method.output),
      gathered: [Buffer.from('{"result":')],
      gatheredBytes: 0,
      isPartlyWritten: false,
    };
    const line = this.#line;
    const json = Buffer.from(line.converter.convert(part.bytes));
    line.gathered.push(json);
    if (isLastPart(part)) {
      line.gathered.push(Buffer.from(`${line.converter.finish()}}\n`));
      this.#line = undefined;
    } else if (!line.isPartlyWritten && mayGather(part, unreadResponses)) {
      line.gatheredBytes += json.length;
      unreadResponses.set(this.exchange, line.gatheredBytes);
      return;
    }
    line.isPartlyWritten = true;
    await this.#write(Buffer.concat(line.gathered.splice(0)));
  }

  async #beginWithRoom(bytes: Buffer, admit: Admit): Promise<void> {
    this.options.unreadResponses.delete(this.exchange);
    await admit({ bytes: bytes.length, isEnded: () => this.#isEnded, begin: () => this.#begin(bytes) });
  }

  /** A turn ends once the pool counts the first bytes of its message. */
  async #write(bytes: Buffer): Promise<void> {
    await this.#beginWithRoom(bytes, (this.#turn ?? this.options.room).admit);
    this.#endTurn();
    await this.#writeBegun(bytes);
  }

  async #writeBegun(bytes: Buffer): Promise<void> {
    if (this.isEnded()) return;
    await this.exchange.write(bytes);
    this.options.unreadResponses.set(this.exchange, 0);
    // A socket with free space completes a write within the turn.
    await nextTurn();
  }

  /** Must precede the sending of any bytes. */
  #begin({ length }: Buffer): void {
    this.options.unreadResponses.set(this.exchange, length);
    if (!this.#hasBegun) this.exchange.begin(200, jsonType);
    this.#hasBegun = true;
  }
}
