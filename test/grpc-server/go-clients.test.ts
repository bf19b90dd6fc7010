import { expect } from 'chai';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { frameFlag, frameType } from '../../src/grpc-server/frames.js';
import { windowProbe } from '../../src/grpc-server/probe-pace.js';
import type { GrpcServer } from '../../src/grpc-server/server.js';
import {
  dataFrames,
  echoServer,
  frame,
  FrameClient,
  grpcMessage,
  requestHeaders,
  unaryRequest,
} from './frame-client.js';

describe('the gRPC server with the habits of Go clients', () => {
  let server: GrpcServer;
  let client: FrameClient;
  let streamId: number;

  beforeEach(() => {
    server = echoServer();
    server.add('/echo/metadata', {
      request: 'single',
      handle: (_, call) =>
        call.reply(Buffer.from(`${call.metadata.get('token')} ${call.metadata.get('grpc-timeout')}`)),
    });
    client = new FrameClient(server);
    streamId = -1;
  });
  afterEach(() => server.close(0));

  const call = async (method: string, timeout: string, ...field: [string, string]) => {
    streamId += 2;
    client.send(
      requestHeaders(streamId, `/echo/${method}`, ['grpc-timeout', timeout], field),
      dataFrames(streamId, grpcMessage(Buffer.from('echo'))),
    );
    const { 'grpc-message': error } = await client.statusOf(streamId);
    return error ?? client.dataOf(streamId).toString('utf8', 5);
  };

  it('gives each request its own method and metadata while timeouts change', async () => {
    expect(await call('metadata', '1H', 'token', 'a')).to.equal('a 1H');
    expect(await call('metadata', '2H', 'token', 'a')).to.equal('a 2H');
    expect(await call('metadata', '3H', 'other', 'a')).to.equal('undefined 3H');
    expect(await call('metadata', '4H', 'token', 'b')).to.equal('b 4H');
    expect(await call('unary', '5H', 'token', 'a')).to.equal('echo');
    expect(await call('metadata', '6x', 'token', 'a')).to.equal('invalid grpc-timeout 6x');
  });

  it('checks each request that differs from an earlier one only in a value', async () => {
    expect(await call('unary', '1H', 'grpc-encoding', 'identity')).to.equal('echo');
    expect(await call('unary', '1H', 'grpc-encoding', 'other')).to.equal('unknown encoding other');
    expect(await call('metadata', '1H', 'token', 'a')).to.equal('a 1H');
    client.send(requestHeaders((streamId += 2), '/echo/metadata', ['grpc-timeout', '1H'], ['token', 'a\nb']));
    await nextTurn();
    expect(client.frames.at(-1)).to.include({ type: frameType.rstStream, streamId });
  });

  it('gives each request its own deadline', async () => {
    client.send(requestHeaders((streamId += 2), '/echo/never', ['grpc-timeout', '1H'], ['token', 'a']));
    expect(await call('never', '1m', 'token', 'a')).to.equal('deadline exceeded');
  });

  const ping = (payload: Buffer) => frame(frameType.ping, 0, 0, payload);
  const keepAlive = Buffer.alloc(8);
  const acknowledged = () =>
    client.frames
      .filter(({ type, flags }) => type === frameType.ping && flags === frameFlag.ack)
      .map(({ payload }) => payload);

  it('delays the acknowledgement of a window probe, but of no other ping', async () => {
    client.send(ping(windowProbe), ping(keepAlive));
    await call('never', '150m', 'token', 'a');
    expect(acknowledged()).to.deep.equal([keepAlive, windowProbe]);
  });

  it('does not delay it while responses are long', async () => {
    client.send(unaryRequest(1, '/echo/unary', Buffer.alloc(40_000)));
    await client.statusOf(1);
    client.send(ping(windowProbe));
    await nextTurn();
    expect(acknowledged()).to.deep.equal([windowProbe]);
  });
});
