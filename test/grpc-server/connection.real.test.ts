import { expect } from 'chai';
import { setTimeout as sleep } from 'node:timers/promises';
import type { ServerCall } from '../../src/grpc-server/call.js';
import { errorCode, frameFlag, frameType, setting } from '../../src/grpc-server/frames.js';
import { encodeFields } from '../../src/grpc-server/hpack.js';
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

const hello = grpcMessage(Buffer.from('hello'));
const endedData = (streamId: number, payload: Buffer): Buffer =>
  frame(frameType.data, frameFlag.endStream, streamId, payload);

describe('a connection of the gRPC server', () => {
  it('accepts frames in pieces of any size', async () => {
    const bytes = Buffer.concat([preface, frame(frameType.settings, 0, 0), unaryRequest(1, '/echo/unary')]);
    for (const size of [1, 2, 3, 8, 9, 10, 33, 61]) {
      const client = new FrameClient(echoServer(), []);
      for (let start = 0; start < bytes.length; start += size) {
        client.send(bytes.subarray(start, start + size));
        await new Promise(setImmediate);
      }
      expect(await client.statusOf(1), String(size)).to.include({ 'grpc-status': '0' });
      expect(client.dataOf(1)).to.deep.equal(hello);
    }
  });

  it('leaves time for timers and other sockets while many requests arrive', async () => {
    const server = echoServer();
    let handled = 0;
    server.add('/echo/slow', {
      request: 'single',
      handle: (message, call) => {
        for (const endMs = performance.now() + 3; performance.now() < endMs;);
        handled += 1;
        call.reply(message);
      },
    });
    const client = new FrameClient(server);
    const ids = Array.from({ length: 40 }, (_, index) => 2 * index + 1);
    for (const id of ids) client.send(unaryRequest(id, '/echo/slow'));
    const handledByTurn: number[] = [];
    while (handled < ids.length) {
      await new Promise(setImmediate);
      handledByTurn.push(handled);
    }
    expect(handledByTurn.length).to.be.at.least(8);
    expect(await client.statusOf(79)).to.include({ 'grpc-status': '0' });
  });

  it('recognises repeated headers only as long as the header table is the same', async () => {
    const client = new FrameClient(echoServer());
    // The path is in the dynamic table, which the next request changes: then the same bytes mean another path.
    const path = (text: string) => Buffer.concat([Buffer.from([0x44, text.length]), Buffer.from(text)]);
    const rest = encodeFields(requestFields('').filter(({ name }) => name !== ':path'));
    const request = (streamId: number, ...parts: Buffer[]) => [
      frame(frameType.headers, frameFlag.endHeaders, streamId, Buffer.concat([...parts, rest])),
      endedData(streamId, hello),
    ];
    const newest = Buffer.from([0x80 | 62]);
    client.send(...request(1, path('/echo/unary')), ...request(3, newest), ...request(5, newest));
    client.send(...request(7, path('/missing')), ...request(9, newest));
    await client.statusOf(9);
    const codes = [1, 3, 5, 7].map((streamId) => client.fieldsOf(streamId)['grpc-status']);
    expect([...codes, client.fieldsOf(9)['grpc-status']]).to.deep.equal(['0', '0', '0', '12', '12']);
  });

  it('lets other work run between the parts of a response that the client takes at once', async () => {
    const server = echoServer();
    let [partsInTurn, mostParts] = [0, 0];
    function* parts() {
      for (let count = 0; count < 40; count += 1) {
        mostParts = Math.max(mostParts, (partsInTurn += 1));
        setImmediate(() => (partsInTurn = 0));
        yield Buffer.alloc(65_536);
      }
    }
    server.add('/parts', {
      request: 'single',
      handle: (_, call) => call.reply({ length: 40 * 65_536, parts: parts() }),
    });
    const client = new FrameClient(server, [
      preface,
      settings(setting.initialWindowSize, 1e8),
      frame(frameType.windowUpdate, 0, 0, uint32(1e8)),
      unaryRequest(1, '/parts', hello),
    ]);
    await client.statusOf(1);
    expect(client.dataOf(1).length).to.equal(5 + 40 * 65_536);
    expect(mostParts).to.be.within(1, 4);
  });

  it('sends no more than the windows of stream and connection', async () => {
    const client = new FrameClient(echoServer(), [
      preface,
      settings(setting.initialWindowSize, 10),
      unaryRequest(1, '/echo/unary', Buffer.alloc(100)),
      unaryRequest(3, '/echo/unary', Buffer.alloc(100_000)),
    ]);
    await until('both windows are used', hangLimitMs, () => client.dataOf(3).length === 10 || undefined);
    expect(client.dataOf(1)).to.have.length(10);
    client.send(frame(frameType.windowUpdate, 0, 3, uint32(200_000)));
    await until(
      'the window of the connection is used',
      hangLimitMs,
      () => client.dataOf(3).length === 65_525 || undefined,
    );
    client.send(
      frame(frameType.windowUpdate, 0, 1, uint32(1000)),
      frame(frameType.windowUpdate, 0, 0, uint32(1e6)),
    );
    await Promise.all([client.statusOf(1), client.statusOf(3)]);
    expect([client.dataOf(1).length, client.dataOf(3).length]).to.deep.equal([105, 100_005]);
  });

  it('applies a smaller window to streams that are open', async () => {
    let call: ServerCall | undefined;
    const server = echoServer();
    server.add('/keep', { request: 'single', handle: (_message, kept) => (call = kept) });
    const client = new FrameClient(server);
    client.send(unaryRequest(1, '/keep'), settings(setting.initialWindowSize, 0));
    await until('the call', hangLimitMs, () => call);
    await client.frame(frameType.settings);
    expect(call?.send(Buffer.alloc(10))).to.equal(false);
    await sleep(50);
    expect(client.dataOf(1)).to.have.length(0);
    client.send(settings(setting.initialWindowSize, 15));
    await until('the message', hangLimitMs, () => client.dataOf(1).length === 15 || undefined);
  });

  it('calls onSent when flow control lets the message pass', async () => {
    const sent: string[] = [];
    const server = echoServer();
    server.add('/two', {
      request: 'single',
      handle: (_message, call) => {
        expect(call.send(Buffer.alloc(5), () => sent.push('small'))).to.equal(true);
        expect(call.send(Buffer.alloc(50_000), () => sent.push('large'))).to.equal(false);
        expect(sent).to.deep.equal([]);
      },
    });
    const client = new FrameClient(server, [
      preface,
      settings(setting.initialWindowSize, 20),
      unaryRequest(1, '/two'),
    ]);
    await until('the first message', hangLimitMs, () => sent.length === 1 || undefined);
    client.send(frame(frameType.windowUpdate, 0, 1, uint32(50_000)));
    await until('the second message', hangLimitMs, () => sent.length === 2 || undefined);
    expect(sent).to.deep.equal(['small', 'large']);
  });

  it('calls onSent after send has returned', async () => {
    const events: string[] = [];
    const server = echoServer();
    server.add('/send', {
      request: 'single',
      handle: (_message, call) => {
        for (const size of [10, 50_000]) {
          expect(call.send(Buffer.alloc(size), () => events.push('sent'))).to.equal(true);
          events.push('returned');
        }
      },
    });
    new FrameClient(server).send(unaryRequest(1, '/send'));
    await until('both messages', hangLimitMs, () => events.length === 4 || undefined);
    expect(events).to.deep.equal(['returned', 'returned', 'sent', 'sent']);
  });

  it('sends large messages of several streams in turn', async () => {
    const [size, calls] = [1_000_000, [1, 3]];
    const client = new FrameClient(echoServer(), [
      preface,
      settings(setting.initialWindowSize, 2 ** 31 - 1),
      unaryRequest(1, '/echo/unary', Buffer.alloc(size)),
      unaryRequest(3, '/echo/unary', Buffer.alloc(size)),
    ]);
    await until(
      'the window of the connection is used',
      hangLimitMs,
      () => client.dataOf(1).length > 60_000 || undefined,
    );
    client.send(frame(frameType.windowUpdate, 0, 0, uint32(2 ** 30)));
    for (const streamId of calls) await client.statusOf(streamId);
    expect(calls.map((streamId) => client.dataOf(streamId).length)).to.deep.equal([size + 5, size + 5]);
    const order = client.frames.filter(({ type }) => type === frameType.data).map(({ streamId }) => streamId);
    expect(order.indexOf(3)).to.be.lessThan(order.lastIndexOf(1));
  });

  it('continues to send when a client reads again', async () => {
    const client = new FrameClient(echoServer(), [
      preface,
      settings(setting.initialWindowSize, 2 ** 31 - 1),
      frame(frameType.windowUpdate, 0, 0, uint32(2 ** 30)),
    ]);
    client.socket.pause();
    client.send(unaryRequest(1, '/echo/unary', Buffer.alloc(1_000_000)));
    await sleep(100);
    client.socket.resume();
    expect(await client.statusOf(1)).to.include({ 'grpc-status': '0' });
  });

  it('extends the windows of a client that sends more than they hold', async () => {
    const client = new FrameClient(echoServer({ receiveLimitBytes: 64 * 1024 * 1024 }));
    const size = 40 * 1024 * 1024;
    client.send(requestHeaders(1, '/echo/unary'), dataFrames(1, grpcMessage(Buffer.alloc(size)), false));
    for (const streamId of [0, 1]) {
      await until(`the windows of ${streamId}`, hangLimitMs, () => {
        const updates = client.frames.filter(
          (update) => update.type === frameType.windowUpdate && update.streamId === streamId,
        );
        const bytes = updates.reduce((sum, { payload }) => sum + payload.readUInt32BE(), 0);
        return bytes > size - 8 * 1024 * 1024 || undefined;
      });
    }
  });

  it('cancels calls when the connection is lost', async () => {
    let cancelled = 0;
    const server = echoServer();
    server.add('/wait', {
      request: 'single',
      handle: (_message, call) => (call.onCancel = () => (cancelled += 1)),
    });
    const client = new FrameClient(server);
    client.send(...[1, 3, 5].map((streamId) => unaryRequest(streamId, '/wait')));
    client.send(frame(frameType.rstStream, 0, 3, uint32(errorCode.cancel)));
    await until('one call is cancelled', hangLimitMs, () => cancelled === 1 || undefined);
    client.socket.end();
    await until('all calls are cancelled', hangLimitMs, () => cancelled === 3 || undefined);
  });

  it('answers a client that has ended its side', async () => {
    let call: ServerCall | undefined;
    const server = echoServer();
    server.add('/watch', {
      request: 'stream',
      open: (opened) => ({ onMessage: () => undefined, onHalfClose: () => (call = opened) }),
    });
    const client = new FrameClient(server);
    client.send(requestHeaders(1, '/watch'), frame(frameType.data, frameFlag.endStream, 1));
    const open = await until('the end of the request', hangLimitMs, () => call);
    open.send(Buffer.from('later'));
    open.end({ code: 0 });
    expect(await client.statusOf(1)).to.include({ 'grpc-status': '0' });
    expect(client.dataOf(1)).to.deep.equal(grpcMessage(Buffer.from('later')));
  });

  it('finishes running calls on close, and refuses later ones', async () => {
    let call: ServerCall | undefined;
    const server = echoServer();
    server.add('/keep', { request: 'single', handle: (_message, kept) => (call = kept) });
    const client = new FrameClient(server);
    client.send(unaryRequest(1, '/keep'));
    const kept = await until('the call', hangLimitMs, () => call);
    const closed = server.close(60_000);
    const ping = await client.frame(frameType.ping);
    expect((await client.frame(frameType.goaway)).payload.readUInt32BE(0)).to.equal(2 ** 31 - 1);
    // This request was on its way when the server began to close.
    client.send(unaryRequest(3, '/echo/unary'), frame(frameType.ping, frameFlag.ack, 0, ping.payload));
    client.send(unaryRequest(5, '/echo/unary'));
    await client.statusOf(3);
    const last = await until('the last GOAWAY', hangLimitMs, () =>
      client.frames.filter(({ type }) => type === frameType.goaway).at(1),
    );
    expect(last.payload.readUInt32BE(0)).to.equal(3);
    kept.reply(Buffer.from('late'));
    await closed;
    await client.statusOf(1);
    expect(client.dataOf(1)).to.deep.equal(grpcMessage(Buffer.from('late')));
    expect(client.dataOf(5)).to.have.length(0);
    expect(await client.endedWith()).to.equal('noError');
  });

  it('cancels calls that outlast the grace period', async () => {
    let isCancelled = false;
    const server = echoServer();
    server.add('/wait', {
      request: 'single',
      handle: (_message, call) => (call.onCancel = () => (isCancelled = true)),
    });
    const client = new FrameClient(server);
    client.send(unaryRequest(1, '/wait'));
    await client.frame(frameType.settings);
    await server.close(50);
    expect(isCancelled).to.equal(true);
    expect(await client.statusOf(1)).to.include({ 'grpc-status': '14' });
    expect(new FrameClient(server).socket.destroyed || (await client.endedWith())).to.not.equal(undefined);
  });

  it('cancels a stream whose reply is lost by a fault', async () => {
    const events: string[] = [];
    const server = echoServer({ injectFault: () => ({ lost: 'reply' }) });
    server.add('/stream', {
      request: 'stream',
      open: (call) => {
        call.onCancel = () => events.push('cancelled');
        return {
          onMessage: () => {
            call.send(Buffer.alloc(1));
            events.push('sent');
          },
          onHalfClose: () => events.push('half-closed'),
        };
      },
    });
    const client = new FrameClient(server);
    client.send(unaryRequest(1, '/stream'));
    expect(await client.statusOf(1)).to.include({ 'grpc-status': '14' });
    expect(events).to.deep.equal(['sent', 'cancelled']);
  });

  it('injects faults', async () => {
    const handled: string[] = [];
    const faults = [undefined, { lost: 'request' }, { lost: 'reply' }, { delayMs: 30 }] as const;
    let next = 0;
    const server = echoServer({ injectFault: () => faults[next++ % 4] });
    server.add('/note', {
      request: 'single',
      handle: (message, call) => {
        handled.push(message.toString());
        call.reply(message);
      },
    });
    const client = new FrameClient(server);
    client.send(
      ...[0, 1, 2, 3].map((index) => unaryRequest(2 * index + 1, '/note', Buffer.from(String(index)))),
    );
    client.send(...[9, 11, 13, 15].map((streamId) => unaryRequest(streamId, '/echo/stream')));
    const codes: unknown[] = [];
    for (const streamId of [1, 3, 5, 7, 9, 11, 13, 15])
      codes.push((await client.statusOf(streamId))['grpc-status']);
    expect(codes).to.deep.equal(['0', '14', '14', '0', '0', '14', '14', '0']);
    expect(handled).to.deep.equal(['0', '2', '3']);
    expect(client.dataOf(15)).to.deep.equal(hello);
  });
});
