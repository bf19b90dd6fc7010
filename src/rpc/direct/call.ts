import { errorCode } from '../../grpc-server/frames.js';
import { encodeFields, type HeaderField } from '../../grpc-server/hpack.js';
import { MessageReader } from '../../grpc-server/message-reader.js';
import { MessageStream } from '../../grpc-server/message-stream.js';
import { ReceivedMetadata } from '../../grpc-server/metadata.js';
import type { StreamHost } from '../../grpc-server/stream.js';
import { CallError } from '../call-error.js';
import type { ByteStream, ByteStreamEvents } from '../call.js';
import { fromTrailers } from '../status.js';

export const unavailable = (message: string): CallError =>
  new CallError({ code: 'UNAVAILABLE', reason: 'UNKNOWN', message });

export interface CallTarget {
  readonly scheme: 'http' | 'https';
  readonly authority: string;
  readonly path: string;
  readonly receiveLimitBytes: number;
}

/** The client's end of a bidirectional stream. */
export class DirectCall extends MessageStream implements ByteStream {
  readonly #reader: MessageReader;
  #error: CallError | undefined = unavailable('the stream ended without a status');

  constructor(
    id: number,
    host: StreamHost,
    private readonly target: CallTarget,
    private readonly events: ByteStreamEvents,
  ) {
    super(id, host);
    this.#reader = new MessageReader('identity', target.receiveLimitBytes, (message) => {
      events.onMessage(message);
      return !this.isEnded;
    });
  }

  start(): void {
    const { scheme, authority, path } = this.target;
    const fields = Object.entries({
      ':method': 'POST',
      ':scheme': scheme,
      ':authority': authority,
      ':path': path,
      'content-type': 'application/grpc',
      te: 'trailers',
    });
    this.host.writer.headers(this.id, encodeFields(fields.map(([name, value]) => ({ name, value }))), false);
  }

  write(message: Buffer, onSent: () => void): void {
    if (!this.isEnded) this.sendMessage(message, onSent);
  }

  cancel(): void {
    this.reset(errorCode.cancel);
  }

  receiveHeaders(fields: readonly HeaderField[], endsStream: boolean): void {
    const httpStatus = fields.find(({ name }) => name === ':status')?.value ?? '200';
    if (httpStatus === '200' && !endsStream) return;
    this.#error =
      httpStatus === '200'
        ? fromTrailers(new ReceivedMetadata(fields))
        : unavailable(`HTTP status ${httpStatus}`);
    this.cancel();
  }

  /** @throws Error if a message is too large or compressed */
  receive(chunk: Buffer, start: number, end: number): void {
    if (!this.isEnded) this.#reader.push(chunk, start, end);
  }

  receiveEnd(): void {
    this.cancel();
  }

  /** Ends the call without a frame, because the server or the network has ended it. */
  fail(message: string): void {
    this.#error = unavailable(message);
    this.close();
  }

  protected onEnded(): void {
    this.events.onEnd(this.#error);
  }
}
