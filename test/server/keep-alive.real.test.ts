import { expect } from 'chai';
import { once } from 'node:events';
import { connect, Socket } from 'node:net';
import { mock } from 'node:test';
import { FrameReader } from '../../src/grpc-server/frame-reader.js';
import { frameFlag, frameType } from '../../src/grpc-server/frames.js';
import { frame, preface } from '../grpc-server/frame-client.js';
import { etcdMembers } from '../support/etcd-members.js';
import { startLocalCluster } from '../support/local-cluster.js';
import { hangLimitMs } from '../support/run-settings.js';
import { until } from '../support/until.js';
import { temporaryDirectory } from '../system/processes/temporary-directory.js';

/** After an outage of five minutes, TCP can wait another two before it retransmits. */
const silenceMs = 7 * 60_000;

/** A client of HTTP/2 that ignores pings, as one behind a broken network does. */
async function silentClient(address: string) {
  const socket = connect(Number(address.split(':').at(-1)), '127.0.0.1').on('error', () => undefined);
  const counts = { pings: 0, responses: 0 };
  const reader = new FrameReader((type, flags) => {
    if (type === frameType.ping) counts[flags === frameFlag.ack ? 'responses' : 'pings'] += 1;
  });
  reader.push(preface);
  socket.on('data', (chunk: Buffer) => reader.push(chunk));
  socket.write(Buffer.concat([preface, frame(frameType.settings, 0, 0)]));
  const isServed = (): Promise<boolean> => {
    const { responses } = counts;
    socket.write(frame(frameType.ping, 0, 0, Buffer.alloc(8)));
    return until('a response or the end', hangLimitMs, () =>
      socket.closed ? false : counts.responses > responses || undefined,
    );
  };
  expect(await isServed()).to.equal(true);
  return { socket, counts, isServed };
}

describe('an idle connection', () => {
  const cleanups: (() => unknown)[] = [];
  afterEach(async () => {
    mock.reset();
    for (const cleanup of cleanups.splice(0).reverse()) await cleanup();
  });

  it('of a client outlasts an outage of five minutes, but not one without an end', async () => {
    mock.timers.enable({ apis: ['setInterval'] });
    const cluster = await startLocalCluster(1);
    cleanups.push(() => cluster.close());
    const client = await silentClient(cluster.endpoints.join());
    cleanups.push(() => client.socket.destroy());
    // The outage begins just before the ping.
    mock.timers.tick(60_000 + silenceMs);
    expect(await client.isServed()).to.equal(true);
    expect(client.counts.pings).to.equal(1);
    mock.timers.tick(2 * silenceMs);
    expect(await client.isServed()).to.equal(false);
  });

  it('of a watch over HTTP/1.1 is probed by TCP for as long', async () => {
    const cluster = await startLocalCluster(1);
    cleanups.push(() => cluster.close());
    const calls = mock.method(Socket.prototype, 'setKeepAlive').mock;
    const body = '{"create_request":{"key":"YQ=="}}';
    const response = await fetch(`http://${cluster.endpoints.join()}/v3/watch`, { method: 'POST', body });
    const ofServer = calls.calls.findLast(
      (call) => call.this instanceof Socket && cluster.endpoints.includes(`127.0.0.1:${call.this.localPort}`),
    );
    await response.body?.cancel();
    const [, , intervalMs = 1000, count = 10] = ofServer?.arguments ?? [];
    expect(intervalMs * count).to.be.at.least(silenceMs);
  });

  it("follows etcd's flags for a client, but not for a peer", async () => {
    const directory = await temporaryDirectory();
    cleanups.push(() => directory.remove());
    const flags = ['interval=1s', 'timeout=1s', 'min-time=1h'].map((flag) => `--grpc-keepalive-${flag}`);
    const members = await etcdMembers('synod', directory.path, 1, flags);
    cleanups.push(() => members.stop());
    await members.start();
    const peer = await silentClient(members.peers.join());
    cleanups.push(() => peer.socket.destroy());
    const client = await silentClient(members.address);
    // etcd would close the connection at the third ping within the minimum time.
    for (let count = 0; count < 5; count += 1) expect(await client.isServed()).to.equal(true);
    await once(client.socket, 'close', { signal: AbortSignal.timeout(30_000) });
    expect(client.counts.pings).to.be.at.least(1);
    expect(await peer.isServed()).to.equal(true);
    expect(peer.counts.pings).to.equal(0);
  });
});
