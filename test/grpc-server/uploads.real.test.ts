import { once } from 'node:events';
import * as http2 from 'node:http2';
import { createServer, type AddressInfo } from 'node:net';
import { expect } from 'chai';
import type { ServerCall } from '../../src/grpc-server/call.js';
import { GrpcServer } from '../../src/grpc-server/server.js';
import { narrowWindowBytes } from '../../src/grpc-server/uploads.js';
import { grpcMessage } from './frame-client.js';

describe('the long requests of a connection', () => {
  it('wait in their client while they are paused, and short requests and streams pass', async () => {
    const grpc = new GrpcServer({ receiveLimitBytes: 2 ** 22 });
    let uploads: ServerCall['uploads'];
    let longCount = 0;
    grpc.add('/t/Unary', {
      request: 'single',
      handle: (message, call) => {
        uploads ??= call.uploads;
        longCount += Number(message.length === 50_000);
        call.reply(Buffer.alloc(0));
      },
    });
    grpc.add('/t/Stream', {
      request: 'stream',
      open: (call) => ({ onMessage: () => undefined, onHalfClose: () => call.end({ code: 0 }) }),
    });
    const listener = createServer({ noDelay: true }, (socket) => grpc.accept(socket)).listen(0, '127.0.0.1');
    await once(listener, 'listening');
    const session = http2.connect(`http://127.0.0.1:${(listener.address() as AddressInfo).port}`, {
      maxSessionMemory: 100,
    });
    const open = (method: string) =>
      session.request({ ':method': 'POST', ':path': `/t/${method}`, 'content-type': 'application/grpc' });
    const send = async (stream: http2.ClientHttp2Stream, bytes: number) => {
      stream.resume().end(grpcMessage(Buffer.alloc(bytes)));
      expect((await once(stream, 'trailers'))[0]).to.include({ 'grpc-status': '0' });
    };
    try {
      const earlier = open('Stream');
      await send(open('Unary'), 1);
      expect(uploads === undefined, 'a short request must not pause the long ones').to.equal(true);
      await send(open('Unary'), 20_000);
      uploads!.pause();
      const first = send(open('Unary'), 40_000);
      await once(session, 'remoteSettings');
      const long = Array.from({ length: 100 }, () => send(open('Unary'), 50_000));
      await send(earlier, 3_000_000);
      await send(open('Stream'), 3_000_000);
      await send(open('Unary'), narrowWindowBytes - 5);
      expect(longCount).to.equal(0);
      uploads!.resume();
      await Promise.all([first, ...long, send(open('Unary'), 3_000_000)]);
      expect(longCount).to.equal(100);
    } finally {
      session.destroy();
      listener.close();
      await grpc.close(0);
    }
  });
});
