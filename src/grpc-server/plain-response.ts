import { errorCode } from './frames.js';
import { encodeFields } from './hpack.js';
import { Stream, type StreamHost } from './stream.js';

/** The response to a request that is not gRPC. */
export interface Page {
  /** Default: 200. */
  readonly status?: number;
  readonly type: string;
  readonly text: string;
}

/** The parts of a request that can identify its client. */
export interface PageClient {
  readonly authorization: string | undefined;
  readonly connection: object;
}

/** Returns the page at a path with its query, or undefined if the request needs HTTP/1.1. */
export type PageAt = (target: string, client: PageClient) => Promise<Page> | undefined;

export const textPage = (status: number, line: string): Page => ({
  status,
  type: 'text/plain',
  text: `${line}\n`,
});

/** Answers a request that is not gRPC with a page. */
export class PlainResponse extends Stream {
  /** @param load returns undefined to make the client repeat its request with HTTP/1.1 (RFC 9113, section 7) */
  constructor(
    id: number,
    host: StreamHost,
    private readonly method: string,
    private readonly load: (connection: object) => Page | Promise<Page> | undefined,
  ) {
    super(id, host);
  }

  start(): void {
    // The response follows the request.
  }

  receive(): void {
    // The request is ignored, so no part of it is progress.
    this.host.overhead.add();
  }

  receiveEnd(): void {
    const page = this.load(this.host.socket);
    if (page === undefined) this.reset(errorCode.http11Required);
    else if (page instanceof Promise)
      page.then((loaded) => this.send(loaded)).catch(() => this.reset(errorCode.internalError));
    else this.send(page);
  }

  private send({ status = 200, type, text }: Page): void {
    if (this.isEnded) return;
    const headers = encodeFields([
      { name: ':status', value: String(status) },
      { name: 'content-type', value: type },
      { name: 'content-length', value: String(Buffer.byteLength(text)) },
    ]);
    if (this.method === 'HEAD' || text === '') {
      this.finish(headers);
      return;
    }
    this.host.writer.headers(this.id, headers, false);
    this.queueData(Buffer.from(text));
    this.finish(Buffer.alloc(0));
  }

  protected onEnded(): void {
    // Nothing is held.
  }
}
