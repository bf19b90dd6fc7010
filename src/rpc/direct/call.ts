import { errorCode, frameFlag, frameType } from '../../grpc-server/frames.js';
import type { HeaderField } from '../../grpc-server/hpack.js';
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
  /** The encoded headers of the request. */
  readonly headers: Uint8Array;
  readonly receiveLimitBytes: number;
}

const noBytes = new Uint8Array(0);

/** The client's end of a call. */
export class DirectCall extends MessageStream implements ByteStream {
  readonly #reader: MessageReader;
  #status: CallError | 'ok' | undefined;
  #isRequestEnded = false;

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
    this.host.writer.headers(this.id, this.target.headers, false);
  }

  write(message: Buffer, onSent: () => void): void {
    if (!this.isEnded) this.sendMessage(message, onSent);
  }

  /** Sends the last message of the request. */
  writeLast(message: Buffer): void {
    const endRequest = (): void => {
      if (this.isEnded || this.#isRequestEnded) return;
      this.#isRequestEnded = true;
      this.host.writer.frame(frameType.data, frameFlag.endStream, this.id, noBytes);
    };
    if (this.sendMessage(message, endRequest)) endRequest();
  }

  cancel(): void {
    this.reset(errorCode.cancel);
  }

  receiveHeaders(fields: readonly HeaderField[], endsStream: boolean): void {
    const httpStatus = fields.find(({ name }) => name === ':status')?.value ?? '200';
    if (httpStatus === '200' && !endsStream) return;
    this.#status =
      httpStatus === '200'
        ? (fromTrailers(new ReceivedMetadata(fields)) ?? 'ok')
        : unavailable(`HTTP status ${httpStatus}`);
    if (endsStream && this.#isRequestEnded) this.close();
    else this.cancel();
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
    this.#status = unavailable(message);
    this.close();
  }

  protected onEnded(): void {
    const status = this.#status ?? unavailable('the stream ended without a status');
    this.events.onEnd(status === 'ok' ? undefined : status);
  }
}
