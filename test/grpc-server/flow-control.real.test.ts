import { expect } from 'chai';
import type { ServerCall } from '../../src/grpc-server/call.js';
import { errorCode, frameType } from '../../src/grpc-server/frames.js';
import type { GrpcServerOptions } from '../../src/grpc-server/server.js';
import { hangLimitMs } from '../support/run-settings.js';
import { until } from '../support/until.js';
import {
  dataFrames,
  echoServer,
  frame,
  FrameClient,
  grpcMessage,
  requestHeaders,
  uint32,
  unaryRequest,
} from './frame-client.js';

/** Resolves when the server has handled all frames that were sent before. */
async function roundTrip(client: FrameClient): Promise<void> {
  const pings = () => client.frames.filter(({ type }) => type === frameType.ping).length;
  const before = pings();
  client.send(frame(frameType.ping, 0, 0, Buffer.alloc(8)));
  await until('the response to a ping', hangLimitMs, () => pings() > before || client.isClosed || undefined);
}

const framesOf = (client: FrameClient, wanted: number) =>
  client.frames.filter(({ type, streamId }) => type === wanted && streamId > 0);

describe('a paused call', () => {
  let client: FrameClient;
  let call: ServerCall;
  let received: (number | 'end')[];

  /** The handler pauses after each message for which `pausesAt` holds. */
  const start = (pausesAt: (number: number) => boolean, options: Partial<GrpcServerOptions> = {}) => {
    const server = echoServer(options);
    received = [];
    server.add('/paused', {
      request: 'stream',
      open: (opened) => {
        call = opened;
        return {
          onMessage: (message) => {
            received.push(message.readUInt32BE());
            if (pausesAt(message.readUInt32BE())) opened.flow.pause();
          },
          onHalfClose: () => received.push('end'),
        };
      },
    });
    client = new FrameClient(server);
    client.send(requestHeaders(1, '/paused'));
  };
  const numbers = (count: number) => Array.from({ length: count }, (_, number) => number);
  const messages = (count: number) =>
    Buffer.concat(numbers(count).map((number) => grpcMessage(uint32(number))));
  const untilReceived = (count: number) =>
    until(`${count} messages`, hangLimitMs, () => received.length >= count || undefined);

  it('gets no message and no window until it resumes, while other calls continue', async () => {
    start((number) => number === 2);
    client.send(dataFrames(1, messages(100_000), false), unaryRequest(3, '/echo/unary'));
    expect(await client.statusOf(3)).to.include({ 'grpc-status': '0' });
    expect([received, framesOf(client, frameType.windowUpdate)]).to.deep.equal([[0, 1, 2], []]);
    call.flow.resume();
    expect((await client.frame(frameType.windowUpdate, 1)).payload).to.deep.equal(uint32(900_000));
    expect(received).to.deep.equal(numbers(100_000));
  });

  it('gets the end of the request after the held messages, also if it pauses again', async () => {
    start((number) => number % 3000 === 0);
    client.send(dataFrames(1, messages(5000)));
    await roundTrip(client);
    call.flow.resume();
    await untilReceived(3001);
    await roundTrip(client);
    expect(received).to.have.length(3001);
    call.flow.resume();
    await untilReceived(5001);
    expect(received).to.deep.equal([...numbers(5000), 'end']);
  });

  it('is reset if its client exceeds the window', async () => {
    start(() => true);
    client.send(dataFrames(1, messages(120_000), false));
    expect((await client.frame(frameType.rstStream, 1)).payload).to.deep.equal(
      uint32(errorCode.flowControlError),
    );
  });

  it('counts against the requests that a connection may hold', async () => {
    start(() => true, { maxRequestBytes: 200_000 });
    client.send(dataFrames(1, messages(30_000), false));
    expect(await client.statusOf(1)).to.include({ 'grpc-status': '8' });
    client.send(unaryRequest(3, '/echo/unary', Buffer.alloc(60_000)));
    await roundTrip(client);
    expect(client.dataOf(3)).to.have.length(60_005);
  });

  it('does not excuse a flood of single bytes', async () => {
    start(() => true, { maxOverheadPerSecond: 500 });
    client.send(dataFrames(1, messages(1), false));
    client.send(...numbers(5000).map(() => frame(frameType.data, 0, 1, Buffer.alloc(1))));
    expect(await client.endedWith()).to.equal('enhanceYourCalm');
  });
});

describe('the open calls of a connection', () => {
  const ids = (count: number, first = 1) => Array.from({ length: count }, (_, index) => first + 2 * index);
  const resets = (count: number) => ids(count).map((id) => frame(frameType.rstStream, 0, id, uint32(8)));

  /** Returns the number of calls that were not refused. */
  async function open(client: FrameClient, streamIds: readonly number[], ...metadata: [string, string][]) {
    const before = framesOf(client, frameType.rstStream).length;
    client.send(...streamIds.map((id) => requestHeaders(id, '/echo/stream', ...metadata)));
    await roundTrip(client);
    const refusals = framesOf(client, frameType.rstStream).slice(before);
    for (const { payload } of refusals) expect(payload.readUInt32BE()).to.equal(errorCode.refusedStream);
    return streamIds.length - refusals.length;
  }

  it('can be 10,000, which the client may cancel at once', async () => {
    const client = new FrameClient(echoServer());
    expect(await open(client, ids(10_000))).to.equal(10_000);
    client.send(...resets(10_000), unaryRequest(20_001, '/echo/unary'));
    expect(await client.statusOf(20_001)).to.include({ 'grpc-status': '0' });
  });

  it('are limited by their memory, including their metadata', async () => {
    const server = echoServer({ maxCallBytes: 16_000_000 });
    expect(await open(new FrameClient(server), ids(2500))).to.be.within(1850, 1950);
    expect(await open(new FrameClient(server), ids(2500), ['a', 'x'.repeat(4000)])).to.be.within(1250, 1350);
  });

  it('are limited to 1,000 while all connections together use too much', async () => {
    const server = echoServer({ maxTotalCallBytes: 25_000_000 });
    const [first, second] = [new FrameClient(server), new FrameClient(server)];
    expect(await open(first, ids(2500))).to.equal(2500);
    expect(await open(second, ids(1500))).to.equal(1000);
    first.send(...resets(2500));
    await roundTrip(first);
    expect(await open(second, ids(1500, 3001))).to.equal(1500);
  });
});
