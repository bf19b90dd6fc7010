import { toCallError, clientCancelled } from '../../rpc/call-error.js';
import type { SendReply } from '../../rpc/handlers.js';
import type { EncodeStreamed } from '../call/context.js';

/** Sends within a series. Resolves when the connection has taken the bytes, and rejects if `encode` throws or the stream closes. */
export type Transmit = (encode: EncodeStreamed) => Promise<void>;

type Series = (transmit: Transmit) => Promise<void>;

/** Keeps the responses of a stream in order. Nothing may come between the parts of a message, or between the fragments of a response. */
export class WatchOutbox {
  /** Resolves after everything that was added so far. Undefined unless a series runs, or responses wait behind one. */
  #last: Promise<void> | undefined;
  #interrupt: (() => void) | undefined;
  /** What a series sends next. The transport does not refer to it, so `close` frees its events. */
  #next: EncodeStreamed | undefined;
  #isClosed = false;

  constructor(
    private readonly transport: SendReply<EncodeStreamed>,
    private readonly onFailure: (error: unknown) => void,
  ) {}

  send(encode: EncodeStreamed, onSent: () => void, expectedBytes: number): void {
    if (this.#last === undefined) this.transport(encode, onSent, expectedBytes);
    else this.#append(() => this.transport(encode, onSent, expectedBytes));
  }

  /** Later responses wait until the series resolves. It also runs if the stream has closed, so that it can release what it holds. */
  sendSeries(series: Series): void {
    this.#append(() => series((encode) => this.#transmit(encode)));
  }

  close(): void {
    this.#isClosed = true;
    this.#next = undefined;
    this.#interrupt?.();
  }

  #append(step: () => Promise<void> | void): void {
    const last = (this.#last ?? Promise.resolve())
      .then(step)
      .catch(this.onFailure)
      .then(() => {
        if (this.#last === last) this.#last = undefined;
      });
    this.#last = last;
  }

  #takeNext(): EncodeStreamed | undefined {
    const next = this.#next;
    this.#next = undefined;
    return next;
  }

  #transmit(encode: EncodeStreamed): Promise<void> {
    if (this.#isClosed) return Promise.reject(clientCancelled());
    this.#next = encode;
    return new Promise((resolve, reject) => {
      this.#interrupt = () => reject(clientCancelled());
      this.transport(() => {
        try {
          return this.#takeNext()?.();
        } catch (error) {
          reject(error instanceof Error ? error : toCallError(error));
          return undefined;
        }
      }, resolve);
    });
  }
}
