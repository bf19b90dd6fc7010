import { status } from '@grpc/grpc-js';
import { expect } from 'chai';
import { KVService } from '../../../gen/etcdserverpb/rpc.js';
import { KVServiceService as TextService, PipelineRequest } from '../../../gen/synod/kv/v1/kv.js';
import { ElectionService } from '../../../gen/v3electionpb/v3election.js';
import { put, range, reads, txn } from '../../api/etcd/etcd-client.js';
import type { Call, Connection } from '../stress/connection.js';
import { bytesOf, times } from '../stress/draws.js';
import { LoneReplica } from './lone-replica.js';

const heapMiB = 96;
const smallHeap = { NODE_OPTIONS: `--max-old-space-size=${heapMiB}` };
const inHeap = ['--state-memory-bytes', '1GiB', '--quota-backend-bytes', '-1'];
const valueBytes = 1_000_000;
/** 100 Mbit/s. */
const linkBytesPerSecond = 12_500_000;

const nameAt = (index: number): string => `name${index}`;
const keyAt = (index: number): string => `${nameAt(index)}/key`;

const readers: readonly ((from: Connection, index: number) => Call)[] = [
  (from, index) => from.send(KVService.range, range(keyAt(index))),
  (from, index) => from.send(KVService.range, range(keyAt(index), '', { serializable: true })),
  (from, index) => from.send(KVService.txn, txn([], [reads(keyAt(index))])),
  (from, index) => from.send(ElectionService.leader, { name: bytesOf(nameAt(index)) }),
  (from, index) => from.send(TextService.get, { key: keyAt(index) }),
];

/** Resolves with the length of the response in MB, or with its error. */
async function outcomeOf(call: Call): Promise<number | string> {
  let bytes = 0;
  try {
    for await (const message of call.messages()) bytes += message.length;
    return Math.floor(bytes / valueBytes);
  } catch (error) {
    return String(error);
  }
}

describe(`a client that reads more slowly than values are replaced, at a heap of ${heapMiB} MiB,`, () => {
  let replica: LoneReplica;
  afterEach(() => replica.close());

  for (const [store, flags, keyCount, connectionCount] of [
    ['one key in a state file', [], 1, 1],
    ['several keys in the heap, on several connections', inHeap, 7, 4],
  ] as const)
    it(`gets all responses to reads of ${store}`, async () => {
      replica = await LoneReplica.start(flags, smallHeap);
      const writer = replica.connect();
      const address = await replica.addressBehind(linkBytesPerSecond);
      const connections = times(connectionCount, () => replica.connect(address));
      const outcomes: Promise<number | string>[] = [];
      for (let count = 0; count < 100; count += 1) {
        const index = count % keyCount;
        await writer.call(KVService.put, put(keyAt(index), 'v'.repeat(valueBytes)));
        const read = readers[count % readers.length]!;
        outcomes.push(outcomeOf(read(connections[count % connectionCount]!, index)));
      }
      expect((await Promise.all(outcomes)).filter((outcome) => outcome !== 1)).to.deep.equal([]);
    });
});

describe(`a primary of the engine primary-backup with a heap of ${heapMiB} MiB`, () => {
  let replica: LoneReplica;
  afterEach(() => replica.close());

  it('outlives clients that read none of many values that are replaced, and serves the gets later', async () => {
    replica = await LoneReplica.startPrimary(smallHeap);
    const writer = replica.connect();
    const getter = replica.connect();
    const pipeliner = replica.connect();
    const key = 'key';
    const operations = [{ tag: 1, sequence: 0, kind: { $case: 'get', value: { key } } } as const];
    const frame = { ...PipelineRequest.decode(Buffer.alloc(0)), operations };
    const gets: Call[] = [];
    for (let count = 0; count < 2 * heapMiB; count += 1) {
      await writer.call(TextService.put, { key, value: 'v'.repeat(valueBytes), session: undefined });
      gets.push(getter.send(TextService.get, { key }));
      pipeliner.send(TextService.pipeline, frame).end();
    }
    const statuses = await Promise.all(gets.map((call) => call.drain()));
    expect(new Set(statuses)).to.deep.equal(new Set([status.OK]));
  });
});
