import type { Duplex } from 'node:stream';
import { errorMessage } from '../../runtime/errors.js';
import type { ByteStream, ByteStreamEvents } from '../call.js';
import { unavailable, type CallTarget } from './call.js';
import { DirectConnection } from './connection.js';

/**
 * Opens gRPC streams without grpc-js and node:http2, which cost more for each message than the replication protocol does. The
 * connection outlives its streams, so a stream that times out during a slow handshake leaves it to the next one.
 */
export class DirectChannel {
  #connection: DirectConnection | undefined;
  #connecting: Promise<DirectConnection> | undefined;
  #isClosed = false;

  constructor(
    private readonly dial: () => Promise<Duplex>,
    private readonly target: Omit<CallTarget, 'path'>,
  ) {}

  open(path: string, events: ByteStreamEvents): ByteStream {
    let call: ByteStream | undefined;
    let isCancelled = false;
    const early: Parameters<ByteStream['write']>[] = [];
    const start = (connection: DirectConnection): void => {
      if (isCancelled) return;
      if (!connection.acceptsCalls) throw new Error('the connection was closed');
      call = connection.call({ ...this.target, path }, events);
      for (const [message, onSent] of early.splice(0)) call.write(message, onSent);
    };
    this.#connected()
      .then(start)
      .catch((error: unknown) => events.onEnd(unavailable(errorMessage(error))));
    return {
      write: (message, onSent) => {
        if (call === undefined) early.push([message, onSent]);
        else call.write(message, onSent);
      },
      cancel: () => {
        isCancelled = true;
        call?.cancel();
      },
    };
  }

  /** Running streams continue. */
  close(): void {
    this.#isClosed = true;
    this.#connection?.drain();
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
