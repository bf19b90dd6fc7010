import { expect } from 'chai';
import { once } from 'node:events';
import { createServer, type Server } from 'node:http';
import { connect, type Socket } from 'node:net';
import { Duplex } from 'node:stream';
import { setImmediate as nextTurn } from 'node:timers/promises';
import type { HttpExchange } from '../../src/grpc-server/http-exchange.js';
import { serveExchange } from '../../src/rpc/http1-exchange.js';
import { freePorts } from '../support/free-ports.js';

/** A connection that has only what Node.js documents of a stream, and whose client takes one write at a time. */
class SteppedSocket extends Duplex {
  readonly received: Buffer[] = [];
  #complete: (() => void) | undefined;

  override _read(): void {
    // The test pushes the request.
  }

  override _write(bytes: Buffer, _encoding: string, done: () => void): void {
    this.received.push(bytes);
    this.#complete = done;
  }

  setTimeout(): this {
    return this;
  }

  setKeepAlive(): this {
    return this;
  }

  /** Returns false if nothing was written. */
  async takeWrite(): Promise<boolean> {
    await nextTurn();
    const complete = this.#complete;
    this.#complete = undefined;
    complete?.();
    await nextTurn();
    return complete !== undefined;
  }
}

const requestOf = (version: string): string =>
  `POST / HTTP/${version}\r\nhost: any\r\ncontent-length: 0\r\n\r\n`;
const bodyOf = (received: Buffer[]): string => {
  const response = Buffer.concat(received).toString();
  return response.slice(response.indexOf('\r\n\r\n') + 4);
};

describe('a long write to a client of HTTP/1', () => {
  const line = 'x'.repeat(1_000_000);
  let server: Server;
  let begun: Promise<HttpExchange>;
  let client: Socket | undefined;
  beforeEach(() => {
    begun = new Promise((resolve) => {
      const serve = (exchange: HttpExchange): void => {
        exchange.begin(200, 'text/plain');
        resolve(exchange);
      };
      server = createServer((request, response) => serveExchange({ prefixes: [], serve }, request, response));
    });
  });
  afterEach(() => {
    client?.destroy();
    server.close();
  });

  function steppedSocket(version: string): SteppedSocket {
    const socket = new SteppedSocket();
    server.emit('connection', socket);
    socket.push(requestOf(version));
    return socket;
  }

  it('shows progress for each piece that the client takes, and none in between', async () => {
    const socket = steppedSocket('1.1');
    const exchange = await begun;
    const written = exchange.write(Buffer.from(line));
    const readings = new Set<number>();
    for (let step = 0; step < 1000 && (await socket.takeWrite()); step += 1) {
      const { takenBytes } = exchange;
      await nextTurn();
      expect(exchange.takenBytes).to.equal(takenBytes);
      readings.add(takenBytes);
    }
    await written;
    expect(readings.size).to.be.above(50);
  });

  for (const [version, body] of [
    ['1.1', `f4240\r\n${line}\r\n4\r\nlast\r\n0\r\n\r\n`],
    ['1.0', `${line}last`],
  ] as const)
    it(`stays whole in HTTP/${version} if the response is ended meanwhile`, async () => {
      const socket = steppedSocket(version);
      const exchange = await begun;
      void exchange.write(Buffer.from(line));
      exchange.end(Buffer.from('last'));
      for (let step = 0; step < 1000 && (await socket.takeWrite()); step += 1);
      expect(bodyOf(socket.received) === body).to.equal(true);
    });

  it('shows progress over TCP before it is complete, and ends when the client disconnects', async () => {
    const [port = 0] = await freePorts(1);
    await once(server.listen(port, '127.0.0.1'), 'listening');
    client = connect(port, '127.0.0.1');
    client.write(requestOf('1.1'));
    const exchange = await begun;
    const lineBytes = 64_000_000;
    const written = exchange.write(Buffer.alloc(lineBytes));
    let receivedBytes = 0;
    for await (const part of client) {
      receivedBytes += (part as Buffer).length;
      if (receivedBytes >= lineBytes / 4) break;
    }
    expect(exchange.takenBytes).to.be.within(lineBytes / 8, lineBytes - 1);
    await written;
  });
});
