import type { Duplex } from 'node:stream';
import { encodeFields } from '../../grpc-server/hpack.js';
import { realClock } from '../../nodejs/clock.js';
import type { Clock } from '../../runtime/clock.js';
import { errorMessage } from '../../runtime/errors.js';
import { CallError, noResponseWithin } from '../call-error.js';
import type { ByteStream, ByteStreamEvents, CallOptions } from '../call.js';
import { waitingForLink } from '../slow-calls.js';
import { SlowLink } from '../slow-link.js';
import { unavailable, type CallTarget, type DirectCall } from './call.js';
import { DirectConnection } from './connection.js';

interface ChannelTarget {
  readonly scheme: 'http' | 'https';
  readonly authority: string;
  readonly receiveLimitBytes: number;
  readonly onSlowLink?: () => void;
}

/** Without this pause, each call to a dead server would open a socket. */
const redialMs = 50;

/** The header `grpc-timeout` has at most eight digits, which are 27 hours in milliseconds. */
const formatTimeout = (timeoutMs: number): string => `${Math.min(Math.ceil(timeoutMs), 99_999_999)}m`;

const cancelled = (): CallError =>
  new CallError({ code: 'CANCELLED', reason: 'UNKNOWN', message: 'the call was cancelled' });

/**
 * Makes gRPC calls without grpc-js and node:http2, which cost more for each message than the replication protocol does. The
 * connection outlives its streams, so a stream that times out during a slow handshake leaves it to the next one.
 */
export class DirectChannel {
  #connection: DirectConnection | undefined;
  #connecting: Promise<DirectConnection> | undefined;
  /** The headers of the last call of each method. */
  readonly #methods = new Map<string, CallTarget & { readonly timeoutMs: number | undefined }>();
  readonly #link = new SlowLink(
    () => this.#connection?.watched,
    realClock,
    () => this.target.onSlowLink?.(),
  );
  #dialedMs = -Infinity;
  #isClosed = false;

  constructor(
    private readonly dial: () => Promise<Duplex>,
    private readonly target: ChannelTarget,
  ) {}

  open(path: string, events: ByteStreamEvents): ByteStream {
    let call: ByteStream | undefined;
    const early: Parameters<ByteStream['write']>[] = [];
    const cancel = this.#start(this.#targetOf(path), events, (started) => {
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
    this.#link.measure();
    return this.#unary(this.#targetOf(path), message, { timeoutMs }, this.#link);
  }

  /** As `request`, but as grpc-js would call it: the server gets the deadline, and only `transferLimitMs` extends it. */
  readonly call = waitingForLink(
    ({ path, message }: { readonly path: string; readonly message: Buffer }, options) => {
      if (options.signal?.aborted === true) return Promise.reject(cancelled());
      if (this.#isPausing) return Promise.reject(unavailable('the last attempt to connect has failed'));
      return this.#unary(this.#targetOf(path, options.timeoutMs), message, options, realClock);
    },
    this.#link,
  );

  /** Running streams continue. */
  close(): void {
    this.#isClosed = true;
    this.#connection?.drain();
  }

  get #isPausing(): boolean {
    if (this.#connection?.acceptsCalls === true || this.#connecting !== undefined) return false;
    return realClock.now() - this.#dialedMs < redialMs;
  }

  #unary(
    target: CallTarget,
    message: Buffer,
    { timeoutMs, signal }: CallOptions,
    timers: Pick<Clock, 'timer'>,
  ): Promise<Buffer> {
    return new Promise((resolve, reject) => {
      let response: Buffer | undefined;
      const end = (error: CallError | undefined): void => {
        timeout.cancel();
        signal?.removeEventListener('abort', onAbort);
        if (error === undefined && response !== undefined) resolve(response);
        else reject(error ?? unavailable('the server sent no response'));
      };
      const giveUp = (error: CallError): void => {
        end(error);
        cancel();
      };
      const onAbort = (): void => giveUp(cancelled());
      const onMessage = (received: Buffer): void => {
        if (response !== undefined) throw new Error('the server sent a second response');
        response = received;
      };
      const timeout = timers.timer(timeoutMs, () => giveUp(noResponseWithin(timeoutMs)));
      const cancel = this.#start(target, { onMessage, onEnd: end }, (call) => call.writeLast(message));
      signal?.addEventListener('abort', onAbort);
    });
  }

  /** Starts a call as soon as there is a connection. Returns a function that cancels it. */
  #start(target: CallTarget, events: ByteStreamEvents, onStarted: (call: DirectCall) => void): () => void {
    let call: DirectCall | undefined;
    let isCancelled = false;
    this.#connected()
      .then((connection) => {
        if (isCancelled) return;
        if (!connection.acceptsCalls) throw new Error('the connection was closed');
        call = connection.call(target, events);
        onStarted(call);
      })
      .catch((error: unknown) => events.onEnd(unavailable(errorMessage(error))));
    return () => {
      isCancelled = true;
      call?.cancel();
    };
  }

  #targetOf(path: string, timeoutMs?: number): CallTarget {
    const last = this.#methods.get(path);
    if (last !== undefined && last.timeoutMs === timeoutMs) return last;
    const { scheme, authority, receiveLimitBytes } = this.target;
    const fields = Object.entries({
      ':method': 'POST',
      ':scheme': scheme,
      ':authority': authority,
      ':path': path,
      'content-type': 'application/grpc',
      te: 'trailers',
      ...(timeoutMs !== undefined && { 'grpc-timeout': formatTimeout(timeoutMs) }),
    });
    const method = {
      headers: encodeFields(fields.map(([name, value]) => ({ name, value }))),
      receiveLimitBytes,
      timeoutMs,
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
    this.#dialedMs = realClock.now();
    this.#connection = new DirectConnection(await this.dial());
    if (this.#isClosed) this.#connection.drain();
    return this.#connection;
  }
}
