import { expect } from 'chai';
import { hangLimitMs } from '../support/run-settings.js';
import { frame, FrameClient, echoServer, preface, requestHeaders, unaryRequest } from './frame-client.js';
import { frameType } from '../../src/grpc-server/frames.js';
import { until } from '../support/until.js';

describe('the limit of connections', () => {
  const start = (maxConnections: number) => {
    const counts = { reached: 0 };
    const server = echoServer();
    server.limitConnections(maxConnections, () => (counts.reached += 1));
    return { counts, server, connect: (...more: readonly Buffer[]) => new FrameClient(server, more) };
  };
  const settings = frame(frameType.settings, 0, 0);
  const closed = (client: FrameClient) =>
    until('the end of the connection', hangLimitMs, () => client.isClosed || undefined);

  it('closes the oldest connection that never made a call, then the oldest without a running one', async () => {
    const { counts, connect } = start(4);
    const running = connect(preface, settings, requestHeaders(1, '/echo/stream'));
    const used = connect(preface, settings, unaryRequest(1, '/echo/unary'));
    await used.statusOf(1);
    const silent = connect();
    const unused = connect(preface, settings);
    expect(counts.reached).to.equal(0);
    for (const victim of [silent, unused, used]) {
      const next = connect(preface, settings, unaryRequest(1, '/echo/never'));
      await closed(victim);
      expect([running, next].map(({ isClosed }) => isClosed)).to.deep.equal([false, false]);
    }
    expect(await used.endedWith()).to.equal('noError');
    expect(counts.reached).to.equal(3);
  });

  it('keeps an old connection that was used after a newer one', async () => {
    const { connect } = start(2);
    const clients = [1, 2].map(() => connect(preface, settings, unaryRequest(1, '/echo/unary')));
    for (const client of clients) await client.statusOf(1);
    clients[0]!.socket.write(unaryRequest(3, '/echo/unary'));
    await clients[0]!.statusOf(3);
    connect(preface, settings);
    await until('one is closed', hangLimitMs, () => clients.find(({ isClosed }) => isClosed));
    expect(clients.map(({ isClosed }) => isClosed)).to.deep.equal([false, true]);
  });

  it('closes a connection of HTTP/1.1 first, and the others when the server closes', async () => {
    const { server, connect } = start(3);
    const unused = connect(preface, settings);
    let accepted = 0;
    server.passHttp1To(() => (accepted += 1));
    const [first, second] = [connect(Buffer.from('G')), connect(Buffer.from('G'))];
    await until('both requests', hangLimitMs, () => accepted === 2 || undefined);
    const last = connect(preface, settings);
    await closed(first);
    expect([unused, second, last].map(({ isClosed }) => isClosed)).to.deep.equal([false, false, false]);
    await server.close(0);
    await closed(second);
  });

  it('refuses further connections if all have running calls, until one ends', async () => {
    const { connect } = start(2);
    const ping = frame(frameType.ping, 0, 0, Buffer.alloc(8));
    const clients = [1, 2].map(() => connect(preface, settings, unaryRequest(1, '/echo/never'), ping));
    for (const client of clients) await client.frame(frameType.ping);
    await closed(connect(preface, settings));
    clients[0]?.socket.end();
    await until('a new connection', hangLimitMs, async () => {
      const next = connect(preface, settings, unaryRequest(1, '/echo/unary'));
      await until(
        'a response or a refusal',
        hangLimitMs,
        () => next.isClosed || next.frames.some(({ streamId }) => streamId === 1) || undefined,
      );
      return next.isClosed ? undefined : (await next.statusOf(1))['grpc-status'];
    });
  });
});
