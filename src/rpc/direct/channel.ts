import type { Duplex } from 'node:stream';
import { encodeFields } from '../../grpc-server/hpack.js';
import { realClock } from '../../nodejs/clock.js';
import { errorMessage } from '../../runtime/errors.js';
import { CallError } from '../call-error.js';
import type { ByteStream, ByteStreamEvents } from '../call.js';
import { SlowLink } from '../slow-link.js';
import { unavailable, type CallTarget, type DirectCall } from './call.js';
import { DirectConnection } from './connection.js';

interface ChannelTarget {
  readonly scheme: 'http' | 'https';
  readonly authority: string;
  readonly receiveLimitBytes: number;
  readonly onSlowLink?: () => void;
}

/**
 * Makes gRPC calls without grpc-js and node:http2, which cost more for each message than the replication protocol does. The
 * connection outlives its streams, so a stream that times out during a slow handshake leaves it to the next one.
 */
export class DirectChannel {
  #connection: DirectConnection | undefined;
  #connecting: Promise<DirectConnection> | undefined;
  readonly #methods = new Map<string, CallTarget>();
  readonly #link = new SlowLink(
    () => this.#connection?.watched,
    realClock,
    () => this.target.onSlowLink?.(),
  );
  #isClosed = false;

  constructor(
    private readonly dial: () => Promise<Duplex>,
    private readonly target: ChannelTarget,
  ) {}

  open(path: string, events: ByteStreamEvents): ByteStream {
    let call: ByteStream | undefined;
    const early: Parameters<ByteStream['write']>[] = [];
    const cancel = this.#start(path, events, (started) => {
      call = started;
      for (const [message, onSent] of early.splice(0)) call.write(message, onSent);
    });
    return {
      write: (message, onSent) => {
        if (call === undefined) early.push([message, onSent]);
        else call.write(message, onSent);
      },
      cancel,
      progress: () => call?.progress?.(),
    };
  }

  /** Calls a unary method. The timeout includes the time to connect, but no wait for a slow link. Rejects with `CallError`. */
  request(path: string, message: Buffer, timeoutMs: number): Promise<Buffer> {
    return new Promise((resolve, reject) => {
      this.#link.measure();
      let response: Buffer | undefined;
      const timeout = this.#link.timer(timeoutMs, () => {
        const message = `no response within ${Math.round(timeoutMs)} ms`;
        reject(new CallError({ code: 'DEADLINE_EXCEEDED', reason: 'UNKNOWN', message }));
        cancel();
      });
      const events: ByteStreamEvents = {
        onMessage: (received) => {
          if (response !== undefined) throw new Error('the server sent a second response');
          response = received;
        },
        onEnd: (error) => {
          timeout.cancel();
          if (error === undefined && response !== undefined) resolve(response);
          else reject(error ?? unavailable('the server sent no response'));
        },
      };
      const cancel = this.#start(path, events, (call) => call.writeLast(message));
    });
  }

  /** Running streams continue. */
  close(): void {
    this.#isClosed = true;
    this.#connection?.drain();
  }

  /** Starts a call as soon as there is a connection. Returns a function that cancels it. */
  #start(path: string, events: ByteStreamEvents, onStarted: (call: DirectCall) => void): () => void {
    let call: DirectCall | undefined;
    let isCancelled = false;
    this.#connected()
      .then((connection) => {
        if (isCancelled) return;
        if (!connection.acceptsCalls) throw new Error('the connection was closed');
        call = connection.call(this.#methods.get(path) ?? this.#addMethod(path), events);
        onStarted(call);
      })
      .catch((error: unknown) => events.onEnd(unavailable(errorMessage(error))));
    return () => {
      isCancelled = true;
      call?.cancel();
    };
  }

  #addMethod(path: string): CallTarget {
    const { scheme, authority, receiveLimitBytes } = this.target;
    const fields = Object.entries({
      ':method': 'POST',
      ':scheme': scheme,
      ':authority': authority,
      ':path': path,
      'content-type': 'application/grpc',
      te: 'trailers',
    });
    const method = {
      headers: encodeFields(fields.map(([name, value]) => ({ name, value }))),
      receiveLimitBytes,
    };
    this.#methods.set(path, method);
    return method;
  }

  async #connected(): Promise<DirectConnection> {
    if (this.#isClosed) throw new Error('the channel has been shut down');
    if (this.#connection?.acceptsCalls === true) return this.#connection;
    return (this.#connecting ??= this.#connect().finally(() => (this.#connecting = undefined)));
  }

  async #connect(): Promise<DirectConnection> {
    this.#connection = new DirectConnection(await this.dial());
    if (this.#isClosed) this.#connection.drain();
    return this.#connection;
  }
}
