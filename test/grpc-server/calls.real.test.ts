import {
  Client,
  compressionAlgorithms,
  Metadata,
  status,
  type CallOptions,
  type ServiceError,
} from '@grpc/grpc-js';
import { expect } from 'chai';
import { once } from 'node:events';
import type { ServerCall } from '../../src/grpc-server/call.js';
import type { GrpcServer } from '../../src/grpc-server/server.js';
import { hangLimitMs } from '../support/run-settings.js';
import { until } from '../support/until.js';
import { echoServer } from './frame-client.js';
import { listeners, type Listener } from './listeners.js';

const bytes = (value: Buffer): Buffer => value;

interface Outcome {
  readonly reply: string | undefined;
  readonly code: number;
  readonly details: string;
  readonly headers: Metadata | undefined;
  readonly trailers: Metadata;
}

for (const [kind, listen] of Object.entries(listeners)) {
  describe(`calls by grpc-js over ${kind}`, () => {
    let server: GrpcServer;
    let listener: Listener;
    let client: Client;
    let lastCall: ServerCall;
    let waiting = 0;
    let cancelled: number;

    before(async () => {
      cancelled = 0;
      server = echoServer();
      server.add('/echo/details', {
        request: 'single',
        handle: (message, call) => {
          lastCall = call;
          call.sendMetadata([['from-server', 'first']]);
          call.end({
            code: message[0]!,
            message: '100 % ünknown\n',
            metadata: [
              ['details-bin', message],
              ['text', 'ü'],
            ],
          });
        },
      });
      server.add('/echo/trailers', {
        request: 'single',
        handle: (message, call) => call.reply(message, [['leader', 'other']]),
      });
      server.add('/echo/parts', {
        request: 'single',
        handle: (message, call) => {
          const [count = 0, size = 0] = message;
          const parts = function* () {
            for (let index = 0; index < count; index += 1) yield Buffer.alloc(size * 1024, index);
          };
          call.reply({ length: count * size * 1024, parts: parts() });
        },
      });
      server.add('/echo/short', {
        request: 'single',
        receiveLimitBytes: 3,
        handle: (message, call) => call.reply(message),
      });
      server.add('/echo/wait', {
        request: 'single',
        handle: (_message, call) => {
          waiting += 1;
          call.onCancel = () => (cancelled += 1);
        },
      });
      server.add('/echo/throw', {
        request: 'single',
        handle: () => {
          throw new Error('a fault of the handler');
        },
      });
      server.add('/echo/count', {
        request: 'single',
        handle: (message, call) => {
          const sendNext = (index: number): void => {
            if (index === message[0]) call.end({ code: 0 });
            else call.send(Buffer.alloc(100_000, index), () => sendNext(index + 1));
          };
          sendNext(0);
        },
      });
      listener = await listen(server);
      client = new Client(listener.target, listener.credentials);
    });
    after(async () => {
      client.close();
      await server.close(1000);
      await listener.close();
    });

    const unary = (path: string, message: Uint8Array, metadata = new Metadata(), options: CallOptions = {}) =>
      new Promise<Outcome>((resolve) => {
        let headers: Metadata | undefined;
        let reply: Buffer | undefined;
        const call = client.makeUnaryRequest(
          path,
          bytes,
          bytes,
          Buffer.from(message),
          metadata,
          options,
          (_error: ServiceError | null, value?: Buffer) => (reply = value),
        );
        call.on('metadata', (received: Metadata) => (headers = received));
        call.on('status', ({ code, details, metadata: trailers }) =>
          resolve({ reply: reply?.toString('latin1'), code, details, headers, trailers }),
        );
      });

    it('answers messages of any size', async () => {
      for (const size of [0, 1, 8187, 8192, 16_379, 16_380, 65_536, 1_000_000]) {
        const message = 'x'.repeat(size);
        expect(await unary('/echo/unary', Buffer.from(message)), String(size)).to.include({
          reply: message,
          code: 0,
        });
      }
    });

    it('answers many calls at once', async () => {
      const calls = Array.from({ length: 2000 }, (_, index) =>
        unary('/echo/unary', Buffer.from(String(index))),
      );
      const replies = await Promise.all(calls);
      expect(replies.map(({ reply }) => reply)).to.deep.equal(calls.map((_, index) => String(index)));
    });

    it('refuses a message beyond the limit', async () => {
      const { code, details } = await unary('/echo/unary', Buffer.alloc(1024 * 1024 + 1));
      expect([code, details]).to.deep.equal([
        8,
        'grpc: received message larger than max (1048577 vs. 1048576)',
      ]);
    });

    it('refuses a message beyond the limit of its method', async () => {
      const answers = [Buffer.from('abc'), Buffer.from('abcd')].map((message) =>
        unary('/echo/short', message),
      );
      expect((await Promise.all(answers)).map(({ code, details }) => [code, details])).to.deep.equal([
        [0, ''],
        [8, 'grpc: received message larger than max (4 vs. 3)'],
      ]);
    });

    it('answers in parts', async () => {
      for (const [count, size] of [
        [1, 1],
        [3, 1],
        [20, 100],
      ] as const) {
        const { code, reply } = await unary('/echo/parts', Buffer.from([count, size]));
        const parts = Array.from({ length: count }, (_, index) => Buffer.alloc(size * 1024, index));
        expect(code).to.equal(0);
        expect(reply === Buffer.concat(parts).toString('latin1')).to.equal(true);
      }
    });

    it('passes status, message and metadata', async () => {
      const metadata = new Metadata();
      metadata.add('text', 'one');
      metadata.add('text', 'two');
      metadata.add('some-bin', Buffer.from([0, 255]));
      metadata.add('some-bin', Buffer.from([1]));
      const { code, details, headers, trailers } = await unary(
        '/echo/details',
        Buffer.from([7, 0, 200]),
        metadata,
      );
      expect([code, details]).to.deep.equal([7, '100 % ünknown\n']);
      expect(headers?.get('from-server')).to.deep.equal(['first']);
      expect(trailers.get('details-bin')).to.deep.equal([Buffer.from([7, 0, 200])]);
      expect(trailers.get('text')).to.deep.equal(['?']);
      expect(lastCall.path).to.equal('/echo/details');
      expect(lastCall.metadata.get('text')).to.match(/^one/);
      expect(lastCall.metadata.getBinary('some-bin')).to.deep.equal(Buffer.from([0, 255]));
      expect([lastCall.metadata.get('none'), lastCall.metadata.getBinary('none-bin')]).to.deep.equal([
        undefined,
        undefined,
      ]);
    });

    it('sends trailers with a reply', async () => {
      const { reply, trailers } = await unary('/echo/trailers', Buffer.from('a'));
      expect([reply, trailers.get('leader')]).to.deep.equal(['a', ['other']]);
    });

    it('reports unknown methods and failed handlers', async () => {
      expect(await unary('/echo/missing', Buffer.alloc(100_000))).to.include({ code: status.UNIMPLEMENTED });
      expect(await unary('/echo/throw', Buffer.alloc(0))).to.include({ code: status.UNKNOWN });
    });

    it('cancels a call at its deadline, or when the client does', async () => {
      const before = waiting;
      // A call whose deadline passes before it is sent reaches no handler.
      for (let timeoutMs = 50; waiting === before && timeoutMs < hangLimitMs; timeoutMs *= 2) {
        const late = await unary('/echo/wait', Buffer.alloc(0), new Metadata(), {
          deadline: Date.now() + timeoutMs,
        });
        expect(late.code).to.equal(status.DEADLINE_EXCEEDED);
      }
      await until(
        'the late call is cancelled',
        hangLimitMs,
        () => (waiting > before && cancelled === waiting) || undefined,
      );
      const call = client.makeUnaryRequest('/echo/wait', bytes, bytes, Buffer.alloc(0), () => undefined);
      await until('the next call arrives', hangLimitMs, () => waiting > cancelled || undefined);
      call.cancel();
      await until('it is cancelled', hangLimitMs, () => cancelled === waiting || undefined);
    });

    it('decompresses messages', async () => {
      for (const algorithm of [compressionAlgorithms.gzip, compressionAlgorithms.deflate]) {
        const compressing = new Client(listener.target, listener.credentials, {
          'grpc.default_compression_algorithm': algorithm,
        });
        const reply = await new Promise<Buffer | undefined>((resolve) =>
          compressing.makeUnaryRequest(
            '/echo/unary',
            bytes,
            bytes,
            Buffer.alloc(1_000_000, 'a'),
            (_error, value) => resolve(value),
          ),
        );
        compressing.close();
        expect(reply?.equals(Buffer.alloc(1_000_000, 'a'))).to.equal(true);
      }
    });

    it('receives a client stream', async () => {
      const stream = client.makeBidiStreamRequest('/echo/stream', bytes, bytes);
      const received: string[] = [];
      stream.on('data', (message: Buffer) => received.push(message.toString()));
      for (let index = 0; index < 1000; index += 1) stream.write(Buffer.from(String(index)));
      stream.end();
      const [{ code }] = (await once(stream, 'status')) as [{ code: number }];
      expect([code, received.length, received[999]]).to.deep.equal([0, 1000, '999']);
    });

    it('sends a stream as fast as the client reads it', async () => {
      const stream = client.makeServerStreamRequest('/echo/count', bytes, bytes, Buffer.from([50]));
      const received: number[] = [];
      for await (const message of stream) {
        expect(message).to.have.length(100_000);
        received.push((message as Buffer)[99_999]!);
      }
      expect(received).to.deep.equal(Array.from({ length: 50 }, (_, index) => index));
    });
  });
}
