import { status } from '@grpc/grpc-js';
import { expect } from 'chai';
import { KVService } from '../../../gen/etcdserverpb/rpc.js';
import { KVServiceService as TextService, PipelineRequest } from '../../../gen/synod/kv/v1/kv.js';
import { put, range } from '../../api/etcd/etcd-client.js';
import { times } from '../stress/draws.js';
import { replacers, stallOnValues } from '../stress/stalls.js';
import { LoneReplica } from './lone-replica.js';

const heapMiB = 96;
const smallHeap = { NODE_OPTIONS: `--max-old-space-size=${heapMiB}` };
const inHeap = ['--state-memory-bytes', '1GiB', '--quota-backend-bytes', '-1'];

describe(`a replica with a heap of ${heapMiB} MiB`, () => {
  let replica: LoneReplica;
  afterEach(() => replica.close());

  for (const [store, flags, replace] of [
    ['a state file', [], replacers['deletion with prev_kv']],
    ['its store in the heap', inHeap, replacers.PutHash],
  ] as const)
    it(`with ${store} outlives clients that read none of many values that are replaced`, async () => {
      replica = await LoneReplica.start(flags, smallHeap);
      const writer = replica.connect();
      await stallOnValues({
        connect: () => replica.connect(),
        write: (key, value) => writer.call(KVService.put, put(key, '', { value })),
        prefix: 'stalled/',
        count: 1.25 * heapMiB,
        replace,
      });
      expect((await writer.call(KVService.range, range('stalled/blocking'))).count).to.equal(1n);
    });

  it('serves all gets of a client that asks for many shared values at once', async () => {
    replica = await LoneReplica.start(inHeap, smallHeap);
    const client = replica.connect();
    const keys = times(24, (index) => `shared/${index}`);
    for (const key of keys) await client.call(KVService.put, put(key, 'v'.repeat(1_000_000)));
    const calls = times(5, () =>
      keys.flatMap((key) => [
        client.send(KVService.range, range(key)),
        client.send(TextService.get, { key }),
      ]),
    ).flat();
    const operations = keys.map((key, tag) => ({
      tag,
      sequence: 0,
      kind: { $case: 'get', value: { key } } as const,
    }));
    const frame = { ...PipelineRequest.decode(Buffer.alloc(0)), operations };
    const pipeline = client.send(TextService.pipeline, frame).end();
    // The history passes the revision of the gets while they wait.
    const writer = replica.connect();
    for (let count = 0; count < 20; count += 1)
      await writer.call(KVService.put, put('other', 'v'.repeat(1_000_000)));
    const statuses = Promise.all(calls.map((call) => call.drain()));
    let receivedBytes = 0;
    for await (const message of pipeline.messages()) receivedBytes += message.length;
    expect(receivedBytes).to.be.above(keys.length * 1_000_000);
    expect(new Set(await statuses)).to.deep.equal(new Set([status.OK]));
  });
});
