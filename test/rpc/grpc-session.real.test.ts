import { expect } from 'chai';
import { once } from 'node:events';
import { connect as connectHttp2 } from 'node:http2';
import { connect, createServer, type Socket } from 'node:net';
import { frameFlag, frameType, maxWindowBytes, setting } from '../../src/grpc-server/frames.js';
import { readDuringWrite } from '../../src/rpc/grpc-session.js';
import { frame, settings, uint32 } from '../grpc-server/frame-client.js';
import { freePorts } from '../support/free-ports.js';
import { hangLimitMs } from '../support/run-settings.js';
import { until } from '../support/until.js';

/** Grants the largest windows, so that only the kernel can hold up the client. */
const greeting = Buffer.concat([
  settings(setting.initialWindowSize, maxWindowBytes),
  frame(frameType.windowUpdate, 0, 0, uint32(2 ** 30)),
]);

/** `:status: 200` in HPACK. */
const statusOk = Buffer.from([0x88]);

describe('a connection of node:http2 whose server has stopped reading', () => {
  it('still counts the bytes that arrive, and delivers them in order later', async () => {
    const [port = 0] = await freePorts(1);
    const server = createServer({ pauseOnConnect: true }).listen(port, '127.0.0.1');
    await once(server, 'listening');
    const socket = connect(port, '127.0.0.1');
    const far = await new Promise<Socket>((resolve) => server.once('connection', resolve));
    const session = connectHttp2('http://127.0.0.1', { createConnection: () => socket });
    try {
      far.on('error', () => undefined).write(greeting);
      await once(session, 'remoteSettings');
      let received = '';
      const stream = session.request({ ':method': 'POST' }).setEncoding('latin1');
      stream.on('error', () => undefined).on('data', (text: string) => (received += text));
      // This exceeds the buffers of the kernel.
      stream.write(Buffer.alloc(64 * 2 ** 20));
      await until('the write has begun', hangLimitMs, () => socket.bytesWritten > 2 ** 20 || undefined);

      far.write(frame(frameType.headers, frameFlag.endHeaders, 1, statusOk));
      const parts = ['one', 'two', 'three', 'four'];
      for (const part of parts) {
        far.write(frame(frameType.data, 0, 1, Buffer.from(part)));
        await until(`${part} is counted`, hangLimitMs, () => {
          readDuringWrite(socket);
          return socket.bytesRead === far.bytesWritten || undefined;
        });
      }

      far.resume();
      await until('the last part is delivered', hangLimitMs, () => received.endsWith('four') || undefined);
      expect(received).to.equal(parts.join(''));
    } finally {
      session.destroy();
      far.destroy();
      server.close();
    }
  });
});
