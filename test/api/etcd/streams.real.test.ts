import { expect } from 'chai';
import { once } from 'node:events';
import { connect, type ClientHttp2Session, type ClientHttp2Stream } from 'node:http2';
import {
  LeaseKeepAliveResponse,
  LeaseService,
  WatchCreateRequest,
  WatchResponse,
  WatchService,
} from '../../../gen/etcdserverpb/rpc.js';
import { ServerReflectionService } from '../../../gen/grpc/reflection/v1/reflection.js';
import { grpcMessage } from '../../grpc-server/frame-client.js';
import { startLocalCluster, type LocalCluster } from '../../support/local-cluster.js';
import { EtcdClient, put } from './etcd-client.js';

const creation = (fields: Partial<WatchCreateRequest>): Buffer => {
  const value = { ...WatchCreateRequest.decode(Buffer.alloc(0)), key: Buffer.from('k'), ...fields };
  return grpcMessage(
    WatchService.watch.requestSerialize({ requestUnion: { $case: 'createRequest', value } }),
  );
};

/** Reads messages until their weights add up to `count`, or the stream ends. */
function read(
  stream: ClientHttp2Stream,
  count: number,
  weightOf: (message: Buffer) => number = () => 1,
): Promise<Buffer[]> {
  const messages: Buffer[] = [];
  let weight = 0;
  let rest = Buffer.alloc(0);
  return new Promise((resolve) => {
    if (stream.destroyed) resolve(messages);
    stream.on('close', () => resolve(messages));
    stream.on('end', () => resolve(messages));
    stream.on('data', (chunk: Buffer) => {
      rest = Buffer.concat([rest, chunk]);
      while (rest.length >= 5 && rest.length >= 5 + rest.readUInt32BE(1)) {
        const message = rest.subarray(5, 5 + rest.readUInt32BE(1));
        messages.push(message);
        weight += weightOf(message);
        rest = rest.subarray(5 + message.length);
      }
      if (weight >= count) resolve(messages);
    });
  });
}

describe('the streams of one connection', () => {
  let cluster: LocalCluster;
  let client: EtcdClient;
  let session: ClientHttp2Session;

  beforeEach(async () => {
    // The replica shares its event loop with clients that keep it busy.
    cluster = await startLocalCluster(1, { electionTimeoutMs: 1000 });
    client = new EtcdClient(cluster.endpoints[0]!);
    session = connect(`http://${cluster.endpoints[0]!}`, { maxSessionMemory: 100 }).on(
      'error',
      () => undefined,
    );
    await once(session, 'remoteSettings');
    await client.put(put('first', ''));
  });
  afterEach(async () => {
    session.destroy();
    client.close();
    await cluster.close();
  });

  const open = (path: string): ClientHttp2Stream =>
    session
      .request({ ':method': 'POST', ':path': path, 'content-type': 'application/grpc' })
      .on('error', () => undefined);

  /** Sends a request many times, and begins to read only after many round trips. */
  async function readLate(path: string, request: Buffer, count: number): Promise<Buffer[]> {
    const stream = open(path);
    stream.write(Buffer.alloc(count * request.length, request));
    for (let trip = 0; trip < 100 && !session.destroyed; trip += 1)
      await new Promise((resolve) => session.ping(resolve));
    return read(stream, count);
  }

  it('can be 1,100 watches beside a put', async () => {
    const streams = Array.from({ length: 1100 }, () => client.watch().on('error', () => undefined));
    const next = () =>
      Promise.all(streams.map(async (stream) => (await once(stream, 'data')) as [WatchResponse]));
    const created = next();
    const value = { ...WatchCreateRequest.decode(Buffer.alloc(0)), key: Buffer.from('k') };
    for (const stream of streams) stream.write({ requestUnion: { $case: 'createRequest', value } });
    await created;
    const changed = next();
    await client.put(put('k', 'v'));
    expect((await changed).filter(([{ events }]) => events.length === 1)).to.have.length(1100);
    for (const stream of streams) stream.cancel();
  });

  it('keep their events while the client reads none of them', async () => {
    const [streamCount, putCount] = [200, 150];
    const streams = Array.from({ length: streamCount }, () => open(WatchService.watch.path));
    for (const stream of streams) stream.write(creation({}));
    await Promise.all(streams.map((stream) => once(stream, 'response')));
    const value = 'x'.repeat(1000);
    await Promise.all(Array.from({ length: putCount }, () => client.put(put('k', value))));
    await new Promise((resolve) => session.ping(resolve));
    const eventsIn = (message: Buffer) => WatchResponse.decode(message).events.length;
    const counts = streams.map(async (stream) =>
      (await read(stream, putCount, eventsIn)).reduce((sum, message) => sum + eventsIn(message), 0),
    );
    expect(new Set(await Promise.all(counts))).to.deep.equal(new Set([putCount]));
  });

  it('slow down a client that renews faster than it reads', async () => {
    const { ID } = await client.leaseGrant({ ID: 7n, TTL: 600n });
    const { path, requestSerialize } = LeaseService.leaseKeepAlive;
    const responses = await readLate(path, grpcMessage(requestSerialize({ ID })), 30_000);
    expect(responses.length).to.equal(30_000);
    expect(LeaseKeepAliveResponse.decode(responses.at(-1)!)).to.include({ ID, TTL: 600n });
  });

  it('slow down a client that creates watches faster than it reads', async () => {
    const responses = await readLate(WatchService.watch.path, creation({ startRevision: -1n }), 70_000);
    expect(responses.length).to.equal(70_000);
    expect(WatchResponse.decode(responses.at(-1)!)).to.include({ created: true, canceled: true });
  });

  it('slow down a client that asks for reflection faster than it reads', async () => {
    const { path, requestSerialize } = ServerReflectionService.serverReflectionInfo;
    const request = requestSerialize({
      host: 'h'.repeat(200),
      messageRequest: { $case: 'listServices', value: '' },
    });
    expect((await readLate(path, grpcMessage(request), 20_000)).length).to.equal(20_000);
  });
});
