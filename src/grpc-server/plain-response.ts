import { errorCode } from './frames.js';
import { encodeFields } from './hpack.js';
import { Stream, type StreamHost } from './stream.js';

/** Answers a request that is not gRPC with a status of HTTP and one line of text. */
export class PlainResponse extends Stream {
  constructor(
    id: number,
    host: StreamHost,
    private readonly status: number,
    private readonly text: string,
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
    const fields = [
      { name: ':status', value: String(this.status) },
      { name: 'content-type', value: 'text/plain' },
    ];
    this.host.writer.headers(this.id, encodeFields(fields), false);
    this.queueData(Buffer.from(`${this.text}\n`));
    this.finish(Buffer.alloc(0));
  }

  protected onEnded(): void {
    // Nothing is held.
  }
}

/** Makes the client repeat its request with HTTP/1.1 (RFC 9113, section 7). */
export class Http1Required extends PlainResponse {
  override receiveEnd(): void {
    this.reset(errorCode.http11Required);
  }
}
