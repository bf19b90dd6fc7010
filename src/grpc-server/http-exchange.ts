import type { Duplex } from 'node:stream';
import { errorCode } from './frames.js';
import { encodeFields } from './hpack.js';
import type { HttpRequest } from './http-request.js';
import { callBytes, Stream, type StreamHost } from './stream.js';

/** A request and its response, both with a streamed body, over HTTP/1.1 or HTTP/2. After it has closed, its methods do nothing. */
export interface HttpExchange {
  readonly request: Pick<HttpRequest, 'method' | 'path' | 'fields'>;
  readonly socket: Duplex;
  /** Changes whenever the connection takes a part of what was written. */
  readonly takenBytes: number;
  /** Called once, when the response is complete or either side has given up. */
  onClose: (() => void) | undefined;
  /** Resolves with the next bytes of the request, or with undefined at its end and after the exchange has closed. */
  read(): Promise<Buffer | undefined>;
  /** Must be called once, before `write` and `end`. */
  begin(status: number, contentType: string): void;
  /** Sends at least one byte, in one chunk of HTTP/1.1. Resolves when the connection has taken them or has closed. */
  write(bytes: Uint8Array): Promise<void>;
  end(bytes: Uint8Array): void;
  /** Closes the exchange in a way that the client cannot take for a complete response. */
  abort(): void;
}

/** Serves all requests whose path begins with one of its prefixes. */
export interface HttpApi {
  readonly prefixes: readonly string[];
  readonly serve: (exchange: HttpExchange) => void;
}

export const isPathOf = ({ prefixes }: HttpApi, path: string): boolean =>
  prefixes.some((prefix) => path.startsWith(prefix));

/** A shorter part of a body counts as overhead, and as this much memory. */
const smallPartBytes = 256;

export class Http2Exchange extends Stream implements HttpExchange {
  onClose: (() => void) | undefined;
  #unread: Buffer[] = [];
  #unreadBytes = 0;
  #onReadable: (() => void) | undefined;
  #onWritten: (() => void) | undefined;

  constructor(
    id: number,
    host: StreamHost,
    readonly request: HttpRequest,
    private readonly api: HttpApi,
  ) {
    super(id, host);
  }

  get socket(): Duplex {
    return this.host.socket;
  }

  override get memoryBytes(): number {
    const { path, fields } = this.request;
    return fields.reduce(
      (sum, { name, value }) => sum + name.length + value.length + 32,
      callBytes + path.length,
    );
  }

  protected override isReceivingLater(): boolean {
    return this.#unread.length > 0;
  }

  start(): void {
    this.api.serve(this);
  }

  receive(chunk: Buffer, start: number, end: number): void {
    if (this.isFinished || (end - start < smallPartBytes && !this.isRemoteEnded)) this.host.overhead.add();
    if (this.isFinished) return;
    // A copy does not retain the buffer of the socket.
    this.#unread.push(Buffer.from(chunk.subarray(start, end)));
    const bytes = Math.max(end - start, smallPartBytes);
    this.#unreadBytes += bytes;
    this.host.requestBytes += bytes;
    if (this.host.requestBytes > this.host.maxRequestBytes) this.reset(errorCode.enhanceYourCalm);
    else this.#onReadable?.();
  }

  receiveEnd(): void {
    this.#onReadable?.();
  }

  async read(): Promise<Buffer | undefined> {
    if (this.#unread.length === 0 && !this.isRemoteEnded && !this.isEnded)
      await new Promise<void>((resolve) => (this.#onReadable = resolve));
    const parts = this.#takeUnread();
    if (parts.length === 0) return undefined;
    this.extendReceiveWindow();
    return Buffer.concat(parts);
  }

  begin(status: number, contentType: string): void {
    if (this.isFinished) return;
    const fields = [
      { name: ':status', value: String(status) },
      { name: 'content-type', value: contentType },
    ];
    this.host.writer.headers(this.id, encodeFields(fields), false);
  }

  write(bytes: Uint8Array): Promise<void> {
    if (this.isFinished) return Promise.resolve();
    return new Promise((resolve) => {
      this.#onWritten = resolve;
      this.queueData(bytes, resolve);
    });
  }

  end(bytes: Uint8Array): void {
    if (this.isFinished) return;
    if (bytes.length > 0 && this.request.method !== 'HEAD') this.queueData(bytes);
    this.finish(Buffer.alloc(0));
  }

  abort(): void {
    this.reset(errorCode.cancel);
  }

  protected onEnded(): void {
    this.#takeUnread();
    this.onClose?.();
    this.#onReadable?.();
    this.#onWritten?.();
  }

  #takeUnread(): Buffer[] {
    this.host.requestBytes -= this.#unreadBytes;
    this.#unreadBytes = 0;
    return this.#unread.splice(0);
  }
}
