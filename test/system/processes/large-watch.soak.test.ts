import { expect } from 'chai';
import { readFileSync } from 'node:fs';
import { connect, type ClientHttp2Stream } from 'node:http2';
import { WatchCreateRequest, WatchRequest, WatchResponse } from '../../../gen/etcdserverpb/rpc.js';
import { EtcdClient, put, puts, remove, txn } from '../../api/etcd/etcd-client.js';
import { base64, httpClient } from '../../gateway/http-client.js';
import { grpcMessage } from '../../grpc-server/frame-client.js';
import { freePorts } from '../../support/free-ports.js';
import { killCommands, RunningCommand } from './command.js';
import { devFlags } from './dev-cluster.js';
import { temporaryDirectory } from './temporary-directory.js';

async function* responsesOf(stream: ClientHttp2Stream): AsyncGenerator<WatchResponse, undefined> {
  let chunks: Buffer[] = [];
  let bytes = 0;
  let length: number | undefined;
  for await (const chunk of stream as AsyncIterable<Buffer>) {
    chunks.push(chunk);
    bytes += chunk.length;
    while (bytes >= (length ?? 5)) {
      const all = Buffer.concat(chunks);
      chunks = [all.subarray(length ?? 5)];
      bytes -= length ?? 5;
      if (length !== undefined) yield WatchResponse.decode(all.subarray(0, length));
      length = length === undefined ? all.readUInt32BE(1) : undefined;
    }
  }
}

describe('watches of a large revision, at two groups with heaps of 256 MiB', () => {
  let directory: Awaited<ReturnType<typeof temporaryDirectory>>;
  /** The first one has the keys. */
  let addresses: string[];
  let client: EtcdClient;
  let sampler: NodeJS.Timeout;
  let peakMiB = 0;
  const opened: { destroy(): void }[] = [];

  before(async () => {
    directory = await temporaryDirectory();
    const flags = [...devFlags((await freePorts(2)).slice(0, 1), directory.path), '--groups', '2'];
    const dev = new RunningCommand(flags, { NODE_OPTIONS: '--max-old-space-size=256' });
    await dev.printed('stdout', /^ready: .*\n/m);
    const replicas = [...dev.stdout.matchAll(/replica 1 pid (\d+) (\S+)$/gm)];
    addresses = replicas.map((match) => match[2]!);
    expect(addresses).to.have.lengthOf(2);
    client = new EtcdClient(addresses[0]!);
    await compactAll();
    sampler = setInterval(() => {
      for (const [, pid] of replicas) {
        const [, kib] = /RssAnon:\s+(\d+)/.exec(readFileSync(`/proc/${pid!}/status`, 'utf8'))!;
        peakMiB = Math.max(peakMiB, Math.round(Number(kib) / 1024));
      }
    }, 100);
  });

  afterEach(() => {
    for (const each of opened.splice(0)) each.destroy();
    console.log(`      peak memory of a replica: ${peakMiB} MiB`);
    expect(peakMiB).to.be.below(512);
    peakMiB = 0;
  });

  after(async () => {
    clearInterval(sampler);
    client.close();
    await killCommands();
    await directory.remove();
  });

  async function compactAll() {
    await client.compact({
      revision: (await client.put(put('/other', ''))).header!.revision,
      physical: true,
    });
  }

  async function fill(keyCount: number, valueBytes: number) {
    const value = 'v'.repeat(valueBytes);
    const write = (first: number) =>
      client.txn(
        txn(
          [],
          Array.from({ length: 50 }, (_, at) => puts(`/k/${first + at}`, value)),
        ),
      );
    for (let first = 0; first < keyCount; first += 500)
      await Promise.all(Array.from({ length: 10 }, (_, at) => write(first + 50 * at)));
  }

  const deleteAll = async () => (await client.deleteRange(remove('/k/', '/k0'))).header!.revision;

  /** Creates a watch on a connection of its own. It reads nothing until the returned function counts the events of one revision. */
  async function watch(address: string, options: Partial<WatchCreateRequest> = {}) {
    const session = connect(`http://${address}`).on('error', () => undefined);
    opened.push(session);
    const stream = session.request({
      ':method': 'POST',
      ':path': '/etcdserverpb.Watch/Watch',
      'content-type': 'application/grpc',
      te: 'trailers',
    });
    const value = {
      ...WatchCreateRequest.decode(Buffer.alloc(0)),
      key: Buffer.from('/k/'),
      rangeEnd: Buffer.from('/k0'),
      prevKv: true,
      ...options,
    };
    stream.write(
      grpcMessage(WatchRequest.encode({ requestUnion: { $case: 'createRequest', value } }).finish()),
    );
    const responses = responsesOf(stream);
    await responses.next();
    return async () => {
      let count = 0;
      for await (const { events, fragment, compactRevision } of responses) {
        if (compactRevision > 0n) return 'compacted';
        count += events.length;
        if (!fragment) return count;
      }
      return 'closed';
    };
  }

  it('continue or are cancelled after a pause across a compaction and a defragmentation', async () => {
    await fill(2500, 20_000);
    const read = await watch(addresses[0]!, { fragment: true });
    await deleteAll();
    await compactAll();
    await client.defragment({});
    expect(await read()).to.be.oneOf([2500, 'compacted']);
  });

  it('receive 160 MB of previous values, beside 100 watches that do not read', async () => {
    await fill(8000, 20_000);
    const reads = [];
    for (const address of addresses) {
      reads.push(await watch(address), await watch(address, { fragment: true }));
      for (let count = 0; count < 50; count += 1) await watch(address, { fragment: count > 1 });
    }
    const startRevision = await deleteAll();
    for (const address of addresses) reads.push(await watch(address, { startRevision }));
    expect(await Promise.all(reads.map((read) => read()))).to.deep.equal(reads.map(() => 8000));

    const request = {
      key: base64('/k/'),
      range_end: base64('/k0'),
      prev_kv: true,
      start_revision: String(startRevision),
    };
    const lines = await httpClient(addresses[0]!).stream('/v3/watch', { create_request: request });
    await lines.next();
    expect(((await lines.next())!['result'] as { events: unknown[] }).events.length).to.equal(8000);
    lines.close();
  });
});
