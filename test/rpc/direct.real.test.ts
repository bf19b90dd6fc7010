import { expect } from 'chai';
import { once } from 'node:events';
import { connect, createServer, type AddressInfo } from 'node:net';
import { setTimeout as sleep } from 'node:timers/promises';
import { OmniPaxosPeerServiceService as definition } from '../../gen/synod/omnipaxos/v1/omnipaxos.js';
import { frameFlag, frameType } from '../../src/grpc-server/frames.js';
import { encodeFields } from '../../src/grpc-server/hpack.js';
import { byteCall, byteCallWithDeadline } from '../../src/rpc/byte-stream.js';
import { CallError } from '../../src/rpc/call-error.js';
import { silenceCheckMs } from '../../src/rpc/connect.js';
import { DirectChannel } from '../../src/rpc/direct/channel.js';
import { Cancellation } from '../../src/runtime/cancellation.js';
import { rejection } from '../support/rejection.js';
import { serve, type Served } from '../support/served.js';
import { frame, uint32 } from '../grpc-server/frame-client.js';
import { filled, PeerStreams, untilTrue } from '../support/peer-streams.js';

describe('streams without grpc-js', () => {
  let streams: PeerStreams;
  beforeEach(async () => (streams = await PeerStreams.open()));
  afterEach(() => streams.close());

  it('carry more than all flow control windows in both directions', async () => {
    const { near, far } = await streams.connected();
    const message = filled(10 * 2 ** 20);
    far.onFrame = ({ body }) => far.send(...body);
    for (let count = 0; count < 3; count += 1) near.send(message);
    await untilTrue('all messages have returned', () => near.frames.length === 4 || near.ends.length > 0);
    expect(near.ends).to.deep.equal([]);
    const [sent, returned] = [message, near.frames[3]!.body[0]!].map((each) =>
      'values' in each ? each.values[0] : undefined,
    );
    expect(Buffer.compare(sent!, returned!)).to.equal(0);
  });

  it('leave a slow connection to the next stream, and close it with the channel', async () => {
    const socket = connect(streams.port, '127.0.0.1');
    let dials = 0;
    const dial = async () => {
      dials += 1;
      await once(socket, 'connect');
      return socket;
    };
    const channel = new DirectChannel(dial, { scheme: 'http', authority: 'peer', receiveLimitBytes: 100 });
    const open = () =>
      channel.open(definition.exchange.path, { onMessage: () => undefined, onEnd: () => undefined });
    open().cancel();
    const second = open();
    await untilTrue('a stream has arrived', () => streams.accepted.length > 0);
    channel.close();
    expect([dials, streams.accepted.length, socket.destroyed]).to.deep.equal([1, 1, false]);
    second.cancel();
    expect(socket.destroyed).to.equal(true);
  });

  const responses: Record<string, [Buffer, string]> = {
    'HTTP/1.1': [Buffer.from('HTTP/1.1 400 Bad Request\r\n\r\n'), 'exceeds the limit'],
    'the error page of a proxy': [
      frame(frameType.headers, frameFlag.endHeaders, 1, encodeFields([{ name: ':status', value: '502' }])),
      'HTTP status 502',
    ],
    'invalid headers': [
      frame(frameType.headers, frameFlag.endHeaders, 1, Buffer.from([0xfe])),
      'invalid header block',
    ],
    'an end without a status': [frame(frameType.data, frameFlag.endStream, 1), 'without a status'],
    'a message of 1 GiB': [frame(frameType.data, 0, 1, Buffer.from([0, 64, 0, 0, 0])), 'larger than max'],
    'a reset': [frame(frameType.rstStream, 0, 1, uint32(7)), 'code 7'],
    'a GOAWAY before the stream': [frame(frameType.goaway, 0, 0, uint32(0, 0)), 'shutting down'],
    'a truncated frame': [frame(frameType.windowUpdate, 0, 0), 'buffer bounds'],
  };

  for (const [what, [bytes, message]] of Object.entries(responses)) {
    it(`end with UNAVAILABLE after ${what}`, async () => {
      const server = createServer((socket) =>
        socket.on('error', () => undefined).once('data', () => socket.write(bytes)),
      );
      await once(streams.keep(server).listen(0, '127.0.0.1'), 'listening');
      const near = streams.dial(streams.channelTo((server.address() as AddressInfo).port));
      await untilTrue('the stream has ended', () => near.ends.length > 0);
      expect(near.end.code).to.equal('UNAVAILABLE');
      expect(near.end.message).to.include(message);
    });
  }
});

describe('unary calls without grpc-js', () => {
  let served: Served;
  let cancelled: number;

  beforeEach(async () => {
    cancelled = 0;
    served = await serve((server) => {
      server.add('/test/Echo', { request: 'single', handle: (message, call) => call.reply(message) });
      server.add('/test/Timeout', {
        request: 'single',
        handle: (_, call) => call.reply(Buffer.from(call.metadata.get('grpc-timeout') ?? '')),
      });
      server.add('/test/Empty', { request: 'single', handle: (_, call) => call.end({ code: 0 }) });
      server.add('/test/Hang', {
        request: 'single',
        handle: (_, call) => void (call.onCancel = () => (cancelled += 1)),
      });
    });
  });
  afterEach(() => served.close());

  const call = (method: string, request = Buffer.of(1), timeoutMs = 60_000) =>
    byteCall(served.channel, `/test/${method}`)(request, { timeoutMs });

  it('end their request after its last byte, also if flow control holds it back', async () => {
    for (const bytes of [0, 100, 20_000, 10 * 2 ** 20]) {
      const request = Buffer.alloc(bytes, 'abc');
      expect((await call('Echo', request)).equals(request), `${bytes} bytes`).to.equal(true);
    }
  });

  it('reject an error, and a success without a response', async () => {
    expect((await rejection(call('Missing'), CallError)).code).to.equal('UNIMPLEMENTED');
    expect((await rejection(call('Empty'), CallError)).message).to.equal('the server sent no response');
  });

  it('send their deadline, which is the limit of the transfer for a long request', async () => {
    const timeoutOf = async (bytes: number, timeoutMs: number) => {
      const options = { timeoutMs, transferLimitMs: 600_000 };
      return String(
        await byteCallWithDeadline(served.channel, '/test/Timeout')(Buffer.alloc(bytes), options),
      );
    };
    expect(await timeoutOf(1, 60_000)).to.equal('60000m');
    expect(await timeoutOf(1, 50_000.5)).to.equal('50001m');
    expect(await timeoutOf(20_000, 60_000)).to.equal('600000m');
  });

  it('end at their deadline or by their signal, also at the server', async () => {
    const hang = byteCallWithDeadline(served.channel, '/test/Hang');
    const signal = new Cancellation();
    const codeOf = async (timeoutMs: number) =>
      (await rejection(hang(Buffer.of(1), { timeoutMs, signal }), CallError)).code;
    const running = codeOf(60_000);
    await call('Echo');
    signal.abort();
    expect([await running, await codeOf(60_000)]).to.deep.equal(['CANCELLED', 'CANCELLED']);
    await untilTrue('the call is cancelled', () => cancelled === 1);
    expect((await rejection(hang(Buffer.of(1), { timeoutMs: 50 }), CallError)).code).to.equal(
      'DEADLINE_EXCEEDED',
    );
  });

  it('do not dial a dead server for each call, but dial it again', async () => {
    let dials = 0;
    const dial = () => Promise.reject(new Error(`refused ${(dials += 1)} times`));
    const channel = new DirectChannel(dial, { scheme: 'http', authority: 'peer', receiveLimitBytes: 100 });
    let calls = 0;
    for (; dials < 3; calls += 1) {
      const failed = channel.call({ path: '/test/Echo', message: Buffer.of(1) }, { timeoutMs: 60_000 });
      expect((await rejection(failed, CallError)).code).to.equal('UNAVAILABLE');
    }
    expect(calls).to.be.above(dials);
  });

  it('outlast the limit of silence by pings, and are cancelled at the server when they time out', async () => {
    await call('Echo');
    // A request in the same check as a response would count as answered.
    await sleep(silenceCheckMs + 10);
    expect((await rejection(call('Hang', undefined, 1200), CallError)).code).to.equal('DEADLINE_EXCEEDED');
    await untilTrue('the call is cancelled', () => cancelled === 1);
  });
});
