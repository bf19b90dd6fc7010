/**
 * A gRPC client that reads only when it is asked to. grpc-js reads ahead, holds whole responses and reconnects by itself, so it can
 * neither stall within a response nor show that a replica has closed the connection.
 */
import { status, type MethodDefinition } from '@grpc/grpc-js';
import {
  connect,
  constants,
  type ClientHttp2Session,
  type ClientHttp2Stream,
  type IncomingHttpHeaders,
} from 'node:http2';
import { messagePrefixBytes } from '../../../src/grpc-server/message-reader.js';

/** A call that ended with an error status, or with its connection. */
export class Rejection extends Error {
  constructor(
    readonly code: status,
    details: string,
  ) {
    super(`${status[code]} ${details.slice(0, 300)}`);
  }
}

/** Resolves with undefined if the call is rejected, as any call can be under load. */
export async function attempt<Value>(call: Promise<Value>): Promise<Value | undefined> {
  try {
    return await call;
  } catch (error) {
    if (error instanceof Rejection) return undefined;
    throw error;
  }
}

/** Receives the outcome of each call that was read to its end. */
export type OnOutcome = (path: string, rejection: Rejection | undefined) => void;

export class Call {
  #trailers: IncomingHttpHeaders = {};

  constructor(
    private readonly stream: ClientHttp2Stream,
    private readonly onEnd: (rejection: Rejection | undefined) => void,
  ) {
    stream.on('error', () => undefined);
    // An error can come in the headers.
    for (const event of ['response', 'trailers'])
      stream.on(event, (fields: IncomingHttpHeaders) => (this.#trailers = fields));
  }

  /** @param missingBytes are announced, but not sent */
  write(message: Uint8Array, missingBytes = 0): this {
    if (!this.stream.writable) return this;
    const prefix = Buffer.alloc(messagePrefixBytes);
    prefix.writeUInt32BE(message.length + missingBytes, 1);
    this.stream.write(Buffer.concat([prefix, message]));
    return this;
  }

  end(): this {
    this.stream.end();
    return this;
  }

  cancel(): void {
    this.stream.close(constants.NGHTTP2_CANCEL);
    this.stream.destroy();
  }

  /** The replica is held back by flow control while the caller does not iterate. */
  async *#chunks(): AsyncGenerator<Buffer> {
    let cause = 'the stream was closed';
    try {
      yield* this.stream;
    } catch (error) {
      cause = String(error);
    }
    const code = Number(this.#trailers['grpc-status'] ?? status.UNAVAILABLE);
    const rejection =
      code === 0 ? undefined : new Rejection(code, String(this.#trailers['grpc-message'] ?? cause));
    this.onEnd(rejection);
    if (rejection !== undefined) throw rejection;
  }

  async *messages(): AsyncGenerator<Buffer> {
    let parts: Buffer[] = [];
    let heldBytes = 0;
    let neededBytes = messagePrefixBytes;
    let isPrefix = true;
    for await (const chunk of this.#chunks()) {
      parts.push(chunk);
      heldBytes += chunk.length;
      if (heldBytes < neededBytes) continue;
      let held = Buffer.concat(parts);
      while (held.length >= neededBytes) {
        const item = held.subarray(0, neededBytes);
        held = held.subarray(neededBytes);
        if (!isPrefix) yield item;
        neededBytes = isPrefix ? item.readUInt32BE(1) : messagePrefixBytes;
        isPrefix = !isPrefix;
      }
      parts = [held];
      heldBytes = held.length;
    }
  }

  /** Reads all responses without keeping them, and resolves with the status. */
  async drain(): Promise<status> {
    const chunks = this.#chunks();
    try {
      while ((await chunks.next()).done !== true);
      return status.OK;
    } catch (error) {
      if (error instanceof Rejection) return error.code;
      throw error;
    }
  }

  /** As `drain`, for a call that need not end by itself. */
  async drainFor(limitMs: number): Promise<void> {
    const timer = setTimeout(() => this.cancel(), limitMs);
    await this.drain();
    clearTimeout(timer);
  }
}

/** One connection to a replica. If it is lost, the next call opens another. */
export class Connection {
  #session: ClientHttp2Session | undefined;

  constructor(
    private readonly address: string,
    private readonly onOutcome: OnOutcome,
  ) {}

  open(path: string, metadata: Readonly<Record<string, string>> = {}): Call {
    const headers = {
      ':method': 'POST',
      ':path': path,
      'content-type': 'application/grpc',
      te: 'trailers',
      ...metadata,
    };
    return new Call(this.#connected().request(headers), (rejection) => this.onOutcome(path, rejection));
  }

  /** Sends a request to the JSON gateway, and leaves the response unread. */
  post(path: string, body: object): void {
    const stream = this.#connected().request({ ':method': 'POST', ':path': path });
    stream.on('error', () => undefined).end(JSON.stringify(body));
  }

  /** Sends one request, and leaves the response unread. */
  send<Request, Response>(
    method: MethodDefinition<Request, Response>,
    request: NoInfer<Request>,
    metadata?: Readonly<Record<string, string>>,
  ): Call {
    const call = this.open(method.path, metadata).write(method.requestSerialize(request));
    return method.requestStream ? call : call.end();
  }

  async call<Request, Response>(
    method: MethodDefinition<Request, Response>,
    request: NoInfer<Request>,
  ): Promise<Response> {
    let response: Buffer | undefined;
    for await (const message of this.send(method, request).messages()) response = message;
    if (response === undefined) throw new Error(`${method.path} has succeeded without a response`);
    return method.responseDeserialize(response);
  }

  /** Abandons all calls. */
  close(): void {
    this.#session?.destroy();
  }

  #connected(): ClientHttp2Session {
    if (this.#session?.closed === false && !this.#session.destroyed) return this.#session;
    const session = connect(`http://${this.address}`, {
      maxSessionMemory: 4096,
      settings: { initialWindowSize: 2 ** 18 },
    });
    session.on('error', () => undefined);
    session.once('connect', () => {
      if (!session.destroyed) session.setLocalWindowSize(2 ** 24);
    });
    this.#session = session;
    return session;
  }
}
