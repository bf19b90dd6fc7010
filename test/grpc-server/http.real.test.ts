import { expect } from 'chai';
import { connect, constants, type ClientHttp2Session, type OutgoingHttpHeaders } from 'node:http2';
import { buffer } from 'node:stream/consumers';
import { gzipSync } from 'node:zlib';
import type { ServerCall } from '../../src/grpc-server/call.js';
import type { GrpcServer } from '../../src/grpc-server/server.js';
import { echoServer, grpcMessage } from './frame-client.js';
import { listeners, type Listener } from './listeners.js';

interface Answer {
  readonly headers: Readonly<Record<string, unknown>>;
  readonly body: Buffer;
}

describe('requests by node:http2', () => {
  let server: GrpcServer;
  let listener: Listener;
  let session: ClientHttp2Session;
  let lastCall: ServerCall;

  before(async () => {
    server = echoServer({ maxHeaderListBytes: 8192 });
    server.add('/echo/keep', {
      request: 'single',
      handle: (message, call) => {
        lastCall = call;
        call.reply(message);
      },
    });
    listener = await listeners.TCP(server);
    session = connect(`http://${listener.target}`);
  });
  after(async () => {
    session.close();
    await server.close(1000);
    await listener.close();
  });

  /** Returns header fields and trailers as one. */
  async function request(path: string, body: Uint8Array, more: OutgoingHttpHeaders = {}): Promise<Answer> {
    const stream = session.request({
      ':method': 'POST',
      ':path': path,
      'content-type': 'application/grpc',
      te: 'trailers',
      ...more,
    });
    const headers: Record<string, unknown> = {};
    const keep = (received: object): void => void Object.assign(headers, received);
    stream.on('response', keep).on('trailers', keep);
    stream.end(body);
    return { body: await buffer(stream), headers };
  }

  it('accepts every content type of gRPC', async () => {
    for (const type of ['application/grpc', 'application/grpc+proto', 'application/grpc;charset=utf-8']) {
      const { headers, body } = await request('/echo/unary', grpcMessage(Buffer.from('a')), {
        'content-type': type,
      });
      expect(headers).to.include({ ':status': 200, 'content-type': 'application/grpc', 'grpc-status': '0' });
      expect(body).to.deep.equal(grpcMessage(Buffer.from('a')));
    }
  });

  it('answers other requests with a status of HTTP and a reason', async () => {
    for (const type of ['application/grpc-web', 'application/json', 'text/html']) {
      const { headers, body } = await request('/', Buffer.from('{}'), { 'content-type': type });
      expect(headers[':status'], type).to.equal(415);
      expect(body.toString()).to.equal(
        'This server speaks gRPC: the content-type must be application/grpc.\n',
      );
    }
    expect((await request('/echo/unary', Buffer.alloc(0), { ':method': 'PUT' })).headers[':status']).to.equal(
      405,
    );
  });

  it('answers a client that shrinks its header table, at the start or between calls', async () => {
    const message = grpcMessage(Buffer.from('a'));
    for (const path of ['/echo/unary', '/echo/stream']) {
      for (const sizes of [[0], [4095, 100], [65_536, 4096, 0, 4096]]) {
        session.close();
        session = connect(`http://${listener.target}`);
        for (const headerTableSize of sizes) {
          await new Promise((resolve) => session.settings({ headerTableSize }, resolve));
          const answers = [await request(path, message), await request(path, message)];
          expect(answers.map(({ body }) => body)).to.deep.equal([message, message]);
        }
      }
    }
  });

  it('encodes the message of a status in percent', async () => {
    const { headers, body } = await request('/%41 ü', Buffer.alloc(0));
    expect(headers).to.include({ ':status': 200, 'grpc-status': '12' });
    expect(decodeURIComponent(headers['grpc-message'] as string)).to.match(/^unknown method \/%41 /);
    expect(body).to.have.length(0);
  });

  it('refuses malformed calls with a status', async () => {
    const message = grpcMessage(Buffer.from('hello'));
    const gzip = { 'grpc-encoding': 'gzip' };
    const bomb = grpcMessage(gzipSync(Buffer.alloc(8 * 1024 * 1024)), 1);
    const calls: readonly (readonly [code: number, body: Buffer, headers?: OutgoingHttpHeaders])[] = [
      [12, message, { 'grpc-encoding': 'snappy' }],
      [3, message, { 'grpc-timeout': '1x' }],
      [3, message, { 'grpc-timeout': '123456789S' }],
      [3, grpcMessage(Buffer.from('hello'), 1)],
      [3, grpcMessage(Buffer.from('hello'), 2), gzip],
      [3, grpcMessage(Buffer.from('hello'), 1), gzip],
      [8, bomb, gzip],
      [8, message, { large: 'x'.repeat(9000) }],
      [3, Buffer.concat([message, message])],
      [3, message.subarray(0, 7)],
      [3, Buffer.alloc(0)],
    ];
    for (const [code, body, headers] of calls) {
      const answer = await request('/echo/unary', body, headers);
      expect(Number(answer.headers['grpc-status']), JSON.stringify(headers)).to.equal(code);
    }
    const { headers } = await request('/echo/unary', message, { 'grpc-encoding': 'snappy' });
    expect(headers['grpc-accept-encoding']).to.equal('identity,deflate,gzip');
  });

  it('reads binary metadata with and without padding, and the first of joined values', async () => {
    for (const [value, expected] of [
      ['AQI=', [1, 2]],
      ['AQI', [1, 2]],
      ['AQI,Aw', [1, 2]],
      ['', []],
      ['A*', undefined],
    ] as const) {
      await request('/echo/keep', grpcMessage(Buffer.alloc(0)), { 'key-bin': value });
      const decoded = lastCall.metadata.getBinary('key-bin');
      expect(decoded && [...decoded], value).to.deep.equal(expected);
    }
  });

  it('decodes each character that header fields can have', async () => {
    const codes = Array.from({ length: 256 }, (_, code) => code).filter(
      (code) => (code >= 0x20 && code !== 0x7f) || code === 9,
    );
    for (const code of codes) {
      // The encoder uses Huffman codes where they are shorter: the common letters ensure that.
      const value = `${'a'.repeat(10)}${String.fromCharCode(code)}${'e'.repeat(10)}`;
      await request('/echo/keep', grpcMessage(Buffer.alloc(0)), { key: value });
      expect(lastCall.metadata.get('key'), String(code)).to.equal(value);
    }
  });

  it('resets a request whose length differs from its content-length', async () => {
    const stream = session.request({
      ':method': 'POST',
      ':path': '/echo/unary',
      'content-type': 'application/grpc',
      'content-length': 3,
    });
    stream.on('error', () => undefined);
    stream.end('1234');
    await new Promise((resolve) => stream.once('close', resolve));
    expect(stream.rstCode).to.equal(constants.NGHTTP2_PROTOCOL_ERROR);
  });
});
