import type { IncomingMessage, ServerResponse } from 'node:http';
import type { Socket } from 'node:net';
import type { Writable } from 'node:stream';
import type { HttpApi, HttpExchange } from '../grpc-server/http-exchange.js';
import { probeWhenIdle } from './keep-alive.js';

/** Clients keep connections in pools, and do not retry a POST that meets a closing one. */
const idleMs = 600_000;
/** Limit of the requests that a client sends before it has the response to an earlier one. */
const pipelinedLimit = 64;
/** Node.js reports only the end of a whole write, so a longer one would hide that a slow client is reading. */
const pieceBytes = 16 * 1024;

const pipelinedCounts = new WeakMap<Socket, number>();

class Http1Exchange implements HttpExchange {
  readonly request: HttpExchange['request'];
  readonly socket: Socket;
  onClose: (() => void) | undefined;
  takenBytes = 0;
  #isClosed = false;
  /** Resolves when the write in pieces that is under way has ended. */
  #writing: Promise<void> | undefined;
  #onReadable: (() => void) | undefined;
  #onWritten: (() => void) | undefined;

  constructor(
    private readonly incoming: IncomingMessage,
    private readonly response: ServerResponse,
  ) {
    const { method = '', url = '', headers, socket } = incoming;
    const fields = Object.entries(headers).map(([name, value]) => ({ name, value: String(value) }));
    this.request = { method, path: url, fields };
    // A watch can be silent for any time, so only TCP can detect that its client is gone.
    this.socket = probeWhenIdle(socket.setTimeout(0));
    const wake = (): void => this.#onReadable?.();
    incoming.on('readable', wake).on('end', wake);
    response.once('finish', () => socket.setTimeout(idleMs));
    response.once('close', () => {
      this.#isClosed = true;
      // The next request of the connection follows the rest of this one.
      incoming
        .removeAllListeners('readable')
        .on('data', () => undefined)
        .resume();
      this.onClose?.();
      this.#onWritten?.();
      wake();
    });
  }

  async read(): Promise<Buffer | undefined> {
    while (!this.#isClosed) {
      const bytes = this.incoming.read() as Buffer | null;
      if (bytes !== null) return bytes;
      if (this.incoming.complete) break;
      await new Promise<void>((resolve) => (this.#onReadable = resolve));
    }
    return undefined;
  }

  begin(status: number, contentType: string): void {
    this.response.statusCode = status;
    this.response.setHeader('content-type', contentType);
  }

  write(bytes: Uint8Array): Promise<void> {
    if (this.#isClosed) return Promise.resolve();
    if (bytes.length <= pieceBytes) return this.#writePiece(this.response, bytes);
    const isChunked = this.incoming.httpVersion === '1.1' && this.incoming.method !== 'HEAD';
    const written = isChunked ? this.#writeChunk(bytes) : this.#writePieces(this.response, bytes);
    this.#writing = written.then(() => {
      this.#writing = undefined;
    });
    return this.#writing;
  }

  /** The response would make a chunk of each piece, so this frames the chunk itself. */
  async #writeChunk(bytes: Uint8Array): Promise<void> {
    if (!this.response.headersSent) this.response.flushHeaders();
    this.socket.write(`${bytes.length.toString(16)}\r\n`);
    await this.#writePieces(this.socket, bytes);
    if (!this.#isClosed) this.socket.write('\r\n');
  }

  async #writePieces(target: Writable, bytes: Uint8Array): Promise<void> {
    for (let offset = 0; offset < bytes.length && !this.#isClosed; offset += pieceBytes)
      await this.#writePiece(target, bytes.subarray(offset, offset + pieceBytes));
  }

  #writePiece(target: Writable, piece: Uint8Array): Promise<void> {
    return new Promise((resolve) => {
      this.#onWritten = resolve;
      target.write(piece, (error) => {
        if (error instanceof Error) {
          // The exchange closes in a later turn, and that ends the wait.
          this.abort();
          return;
        }
        this.takenBytes += piece.length;
        resolve();
      });
    });
  }

  end(bytes: Uint8Array): void {
    if (this.#writing !== undefined) void this.#writing.then(() => this.end(bytes));
    else if (!this.#isClosed) this.response.end(bytes);
  }

  abort(): void {
    if (!this.#isClosed) this.response.destroy();
  }
}

/** Passes a request to `api`, after the earlier requests of its connection have their responses. */
export function serveExchange(api: HttpApi, request: IncomingMessage, response: ServerResponse): void {
  const { socket } = request;
  if (response.socket !== null) {
    api.serve(new Http1Exchange(request, response));
    return;
  }
  const count = (change: number): number => {
    const sum = (pipelinedCounts.get(socket) ?? 0) + change;
    pipelinedCounts.set(socket, sum);
    return sum;
  };
  if (count(1) > pipelinedLimit) socket.destroy();
  response.once('socket', () => {
    count(-1);
    // The earlier response still sets the timeout of the socket in this turn.
    setImmediate(() => {
      if (!socket.destroyed) api.serve(new Http1Exchange(request, response));
    });
  });
}
