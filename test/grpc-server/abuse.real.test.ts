import { expect } from 'chai';
import { constants, gzipSync } from 'node:zlib';
import { frameFlag, frameType, setting } from '../../src/grpc-server/frames.js';
import { encodeFields } from '../../src/grpc-server/hpack.js';
import type { GrpcServerOptions } from '../../src/grpc-server/server.js';
import { hangLimitMs } from '../support/run-settings.js';
import { until } from '../support/until.js';
import {
  dataFrames,
  echoServer,
  frame,
  FrameClient,
  grpcMessage,
  preface,
  requestFields,
  requestHeaders,
  settings,
  uint32,
  unaryRequest,
} from './frame-client.js';

const limits = { maxOverheadPerSecond: 500, maxConcurrentStreams: 100 };

/** Sends the frames of `round(1)`, `round(2)` and so on until the connection ends. Returns the number of rounds. */
async function flood(
  client: FrameClient,
  round: (index: number) => Buffer,
  maxRounds: number,
): Promise<number> {
  let index = 0;
  for (; index < maxRounds && !client.isClosed; index += 1) {
    client.send(round(index));
    if (index % 50 === 0) await new Promise(setImmediate);
  }
  return index;
}

const floods: Readonly<Record<string, (index: number) => Buffer>> = {
  'rapid resets': (index) =>
    Buffer.concat([
      unaryRequest(2 * index + 3, '/echo/never'),
      frame(frameType.rstStream, 0, 2 * index + 3, uint32(8)),
    ]),
  'resets of requests that are not complete': (index) =>
    Buffer.concat([
      requestHeaders(2 * index + 3, '/echo/unary'),
      frame(frameType.rstStream, 0, 2 * index + 3, uint32(8)),
    ]),
  PING: () => frame(frameType.ping, 0, 0, Buffer.alloc(8)),
  SETTINGS: () => settings(setting.initialWindowSize, 65_535),
  PRIORITY: () => frame(frameType.priority, 0, 7, Buffer.alloc(5)),
  WINDOW_UPDATE: () => frame(frameType.windowUpdate, 0, 0, uint32(1)),
  'empty DATA': () => frame(frameType.data, 0, 1),
  'DATA of one byte': () => frame(frameType.data, 0, 1, Buffer.from([0])),
  'padding without DATA': () => frame(frameType.data, frameFlag.padded, 1, Buffer.from([3, 0, 0, 0])),
  'frames of unknown types': () => frame(99, 0, 0),
  'malformed requests': (index) =>
    frame(frameType.headers, frameFlag.endHeaders | frameFlag.endStream, 2 * index + 3, encodeFields([])),
  'calls beyond the limit of streams': (index) => requestHeaders(2 * index + 3, '/echo/stream'),
  'DATA on a closed stream': () => frame(frameType.data, 0, 3, Buffer.alloc(1000)),
};

describe('a client that abuses a connection', () => {
  for (const [name, round] of Object.entries(floods)) {
    it(`is disconnected after a flood of ${name}`, async () => {
      const client = new FrameClient(echoServer(limits));
      client.send(requestHeaders(1, '/echo/stream'), frame(frameType.data, 0, 1, uint32(0x0000_1000)));
      if (name.includes('closed stream')) client.send(unaryRequest(3, '/echo/unary'));
      expect(await flood(client, round, 20_000)).to.be.lessThan(5000);
      expect(await client.endedWith()).to.equal('enhanceYourCalm');
    });
  }

  it('may send more of these frames if calls make progress', async () => {
    const client = new FrameClient(echoServer(limits));
    for (let index = 0; index < 2000; index += 1) {
      const update = frame(frameType.windowUpdate, 0, 0, uint32(10));
      client.send(
        unaryRequest(2 * index + 1, '/echo/unary'),
        update,
        update,
        frame(frameType.ping, 0, 0, Buffer.alloc(8)),
      );
    }
    expect(await client.statusOf(3999)).to.include({ 'grpc-status': '0' });
  });

  it('is disconnected by an endless header block', async () => {
    for (const [size, maxRounds] of [
      [0, 1000],
      [1, 1000],
      [1000, 100],
    ] as const) {
      const client = new FrameClient(echoServer(limits));
      client.send(frame(frameType.headers, 0, 1, encodeFields(requestFields('/echo/unary'))));
      const part = frame(frameType.continuation, 0, 1, Buffer.alloc(size, 0x82));
      expect(await flood(client, () => part, 20_000), String(size)).to.be.lessThan(maxRounds);
      expect(await client.endedWith()).to.equal('enhanceYourCalm');
    }
  });

  it('gets an error for headers that expand, and keeps its connection', async () => {
    const client = new FrameClient(echoServer());
    const value = Buffer.alloc(4000, 'x');
    const entry = Buffer.concat([Buffer.from([0x40, 1, 0x61, 0x7f, 0xa1, 0x1e]), value]);
    const fields = encodeFields(requestFields('/echo/unary'));
    // Each byte stands for 4,033 bytes.
    const bomb = Buffer.concat([fields, entry, Buffer.alloc(12_000, 0x80 | 62)]);
    client.send(frame(frameType.headers, frameFlag.endHeaders | frameFlag.endStream, 1, bomb));
    expect(await client.statusOf(1)).to.include({ 'grpc-status': '8' });
    client.send(unaryRequest(3, '/echo/unary'));
    expect(await client.statusOf(3)).to.include({ 'grpc-status': '0' });
  });

  it('gets an error for a message that expands', async () => {
    const client = new FrameClient(echoServer());
    const bomb = gzipSync(Buffer.alloc(100 * 1024 * 1024), { level: constants.Z_BEST_SPEED });
    client.send(requestHeaders(1, '/echo/unary', ['grpc-encoding', 'gzip']));
    client.send(dataFrames(1, grpcMessage(bomb, 1)));
    expect(await client.statusOf(1)).to.include({ 'grpc-status': '8' });
  });

  it('cannot make the server hold incomplete requests without limit', async () => {
    const client = new FrameClient(echoServer({ ...limits, maxRequestBytes: 200_000 }));
    const part = Buffer.concat([Buffer.from([0]), uint32(1_000_000), Buffer.alloc(16_000)]);
    for (let streamId = 1; streamId < 40; streamId += 2)
      client.send(requestHeaders(streamId, '/echo/unary'), frame(frameType.data, 0, streamId, part));
    expect(await client.statusOf(39)).to.include({ 'grpc-status': '8' });
    // Streams end one by one; the first ones are still served.
    expect(client.frames.some(({ type, streamId }) => type === frameType.headers && streamId === 1)).to.equal(
      false,
    );
  });

  it('cannot do so with many connections, nor keep others from sending', async () => {
    const server = echoServer({ ...limits, maxTotalRequestBytes: 200_000 });
    const part = Buffer.concat([Buffer.from([0]), uint32(1_000_000), Buffer.alloc(16_000)]);
    const stalled = Array.from({ length: 12 }, () => new FrameClient(server));
    for (const client of stalled)
      client.send(requestHeaders(1, '/echo/unary'), frame(frameType.data, 0, 1, part));
    const active = new FrameClient(server);
    active.send(unaryRequest(1, '/echo/unary', Buffer.alloc(60_000)));
    expect(await active.statusOf(1)).to.include({ 'grpc-status': '0' });
    const isEnded = stalled.map(({ frames }) => frames.some(({ type }) => type === frameType.headers));
    expect(isEnded).to.deep.equal(stalled.map((_, index) => index < 4));
    expect(await stalled[0]!.statusOf(1)).to.include({ 'grpc-status': '8' });
  });

  const slowReaders: Readonly<Record<string, readonly Buffer[]>> = {
    'opens no window': [preface, settings(setting.initialWindowSize, 0)],
    'opens no window of the connection': [preface, settings(setting.initialWindowSize, 2 ** 31 - 1)],
  };
  for (const [name, start] of Object.entries(slowReaders)) {
    it(`is refused calls if it ${name}`, async () => {
      const client = new FrameClient(echoServer({ ...limits, maxUnsentBytes: 1_000_000 }), start);
      for (let streamId = 1; streamId < 100; streamId += 2)
        client.send(unaryRequest(streamId, '/echo/unary', Buffer.alloc(16_000)));
      const reset = await client.frame(frameType.rstStream);
      expect(reset.payload).to.deep.equal(uint32(7));
      // Half of the limit is used.
      expect(reset.streamId).to.be.within(60, 75);
    });
  }

  it('costs little memory if its replies wait, and gets all of them in the end', async () => {
    const server = echoServer({ ...limits, maxConcurrentStreams: 1000 });
    const value = Buffer.alloc(1_000_000, 7);
    let encoded = 0;
    server.add('/large', {
      request: 'single',
      handle: (_message, call) =>
        call.whenTaken(() => {
          encoded += 1;
          call.reply(value);
        }),
    });
    const client = new FrameClient(server, [preface, settings(setting.initialWindowSize, 0)]);
    for (let index = 0; index < 100; index += 1) client.send(unaryRequest(2 * index + 1, '/large'));
    client.send(frame(frameType.ping, 0, 0, Buffer.alloc(8)));
    await client.frame(frameType.ping);
    expect(encoded).to.equal(5);
    // A call that ends without its reply makes room for another one.
    client.send(frame(frameType.rstStream, 0, 1, uint32(8)));
    client.send(frame(frameType.rstStream, 0, 199, uint32(8)));
    await until('another reply', hangLimitMs, () => encoded === 6 || undefined);
    client.send(
      settings(setting.initialWindowSize, 2_000_000),
      frame(frameType.windowUpdate, 0, 0, uint32(200_000_000)),
    );
    for (let streamId = 3; streamId < 199; streamId += 2) {
      expect(await client.statusOf(streamId)).to.include({ 'grpc-status': '0' });
      expect(client.dataOf(streamId)).to.have.length(1_000_005);
    }
    expect(encoded).to.equal(99);
  });

  it('gets the replies of a stream in order, and its status after them', async () => {
    const server = echoServer();
    server.add('/numbers', {
      request: 'stream',
      open: (call) => ({
        onMessage: () => undefined,
        onHalfClose: () => {
          for (let number = 1; number <= 10; number += 1)
            call.whenTaken(() => call.send(Buffer.alloc(1_000_000, number)));
          call.end({ code: 0 });
        },
      }),
    });
    const client = new FrameClient(server, [preface, settings(setting.initialWindowSize, 0)]);
    client.send(unaryRequest(1, '/numbers'), frame(frameType.windowUpdate, 0, 0, uint32(20_000_000)));
    client.send(frame(frameType.windowUpdate, 0, 1, uint32(20_000_000)));
    expect(await client.statusOf(1)).to.include({ 'grpc-status': '0' });
    const data = client.dataOf(1);
    const numbers = Array.from({ length: 10 }, (_, index) => data[(index + 1) * 1_000_005 - 1]);
    expect(numbers).to.deep.equal([1, 2, 3, 4, 5, 6, 7, 8, 9, 10]);
  });

  it('gets a smaller share of the memory while all together use too much', async () => {
    const server = echoServer({ ...limits, maxBacklogBytes: 3_000_000 });
    let encoded = 0;
    server.add('/large', {
      request: 'single',
      handle: (_message, call) =>
        call.whenTaken(() => {
          encoded += 1;
          call.reply(Buffer.alloc(1_000_000));
        }),
    });
    const start = [preface, settings(setting.initialWindowSize, 0)];
    for (const after of [3, 4, 5]) {
      const client = new FrameClient(server, start);
      for (let index = 0; index < 10; index += 1) client.send(unaryRequest(2 * index + 1, '/large'));
      client.send(frame(frameType.ping, 0, 0, Buffer.alloc(8)));
      await client.frame(frameType.ping);
      expect(encoded).to.equal(after);
    }
  });

  it('gets no more memory for replies that are encoded in parts', async () => {
    const server = echoServer({ ...limits, maxBacklogBytes: 3_000_000 });
    let encoded = 0;
    function* parts() {
      yield Buffer.alloc(10);
      encoded += 1;
      yield Buffer.alloc(1_000_000);
    }
    server.add('/large', {
      request: 'single',
      handle: (_message, call) => call.whenTaken(() => call.reply({ length: 1_000_010, parts: parts() })),
    });
    const client = new FrameClient(server, [preface, settings(setting.initialWindowSize, 100)]);
    client.send(...Array.from({ length: 10 }, (_, index) => unaryRequest(2 * index + 1, '/large')));
    await client.frame(frameType.data, 1);
    client.send(frame(frameType.ping, 0, 0, Buffer.alloc(8)));
    await client.frame(frameType.ping);
    expect(encoded).to.equal(4);
  });

  it('is disconnected if replies exceed the limit', async () => {
    const server = echoServer({ ...limits, maxUnsentBytes: 1_000_000 });
    server.add('/large', {
      request: 'single',
      handle: (_message, call) => call.reply(Buffer.alloc(1_000_001)),
    });
    const client = new FrameClient(server, [preface, settings(setting.initialWindowSize, 0)]);
    client.send(unaryRequest(1, '/large'));
    expect(await client.endedWith()).to.equal('enhanceYourCalm');
  });

  it('is disconnected if it reads no replies', async () => {
    const errors: string[] = [];
    const options = { ...limits, maxUnsentBytes: 1_000_000, maxOverheadPerSecond: 1e9 };
    const client = new FrameClient(
      echoServer({ ...options, onConnectionError: ({ message }) => errors.push(message) }),
    );
    client.socket.pause();
    await flood(client, () => frame(frameType.ping, 0, 0, Buffer.alloc(8)), 100_000);
    expect(errors).to.deep.equal(['the client is not reading its responses']);
    await until('the end of the connection', hangLimitMs, () => client.isClosed || undefined);
  });

  const timeouts: readonly (readonly [
    name: string,
    options: Partial<GrpcServerOptions>,
    start: readonly Buffer[] | undefined,
    code: string | undefined,
  ])[] = [
    ['sends nothing', { headerTimeoutMs: 100 }, [], 'enhanceYourCalm'],
    ['sends half of the preface', { headerTimeoutMs: 100 }, [preface.subarray(0, 10)], 'enhanceYourCalm'],
    ['does not answer pings', { pingAfterMs: 100, pingTimeoutMs: 100 }, undefined, undefined],
  ];
  for (const [name, options, start, code] of timeouts) {
    it(`is disconnected if it ${name}`, async () => {
      const errors: string[] = [];
      const client = new FrameClient(
        echoServer({ ...options, onConnectionError: ({ message }) => errors.push(message) }),
        start,
      );
      expect(await client.endedWith()).to.equal(code);
      expect(errors).to.have.length(1);
    });
  }

  it('is disconnected if it never completes its headers', async () => {
    const client = new FrameClient(echoServer({ headerTimeoutMs: 200 }));
    client.send(frame(frameType.headers, 0, 1, encodeFields(requestFields('/echo/unary'))));
    const pings = setInterval(() => client.send(frame(frameType.continuation, 0, 1)), 20);
    expect(await client.endedWith()).to.equal('enhanceYourCalm');
    clearInterval(pings);
  });

  it('keeps its connection while it answers pings', async () => {
    const client = new FrameClient(echoServer({ pingAfterMs: 50, pingTimeoutMs: 200 }));
    let answered = 0;
    const answers = setInterval(() => {
      const pings = client.frames.filter(({ type }) => type === frameType.ping);
      for (const { payload } of pings.slice(answered))
        client.send(frame(frameType.ping, frameFlag.ack, 0, payload));
      answered = pings.length;
    }, 10);
    await until('five pings', hangLimitMs, () => answered >= 5 || undefined);
    clearInterval(answers);
    expect(client.isClosed).to.equal(false);
  });

  it('is disconnected if it does not speak HTTP/2', async () => {
    const client = new FrameClient(echoServer(), [Buffer.from('GET / HTTP/1.1\r\nhost: localhost\r\n\r\n')]);
    expect(await client.endedWith()).to.equal('protocolError');
  });
});
