import { setTimeout as sleep } from 'node:timers/promises';
import { Clerk, type RunningReplica } from '../../../src/index.js';
import { partOf } from '../../correctness/scenarios/report.js';
import { startLocalCluster } from '../../support/local-cluster.js';
import { hangLimitMs } from '../../support/run-settings.js';
import { until } from '../../support/until.js';

const putCount = 10_000;
const earlyPutCount = 2000;
const keyCount = 100;
const concurrentPuts = 64;
const retainedSlotsLimit = 64;
const heapGrowthLimit = 1.2;

describe('The log of a long-running cluster', () => {
  for (const engine of partOf('truncation', ['paxos', 'omnipaxos'] as const)) {
    it(`is truncated on every replica after it is applied, with constant memory use, on ${engine}`, async () => {
      const cluster = await startLocalCluster(3, { engine });
      const { endpoints, replicas } = cluster;
      const clerk = new Clerk({ endpoints: endpoints.slice(0, 1) });
      try {
        const put = putter(clerk);
        await put(0, earlyPutCount);
        await untilTruncated(replicas);
        const limitBytes = heapGrowthLimit * (await settledHeap());
        await put(earlyPutCount, putCount);
        await untilTruncated(replicas);
        await until(
          `the heap is at most ${megabytes(limitBytes)}`,
          hangLimitMs,
          async () => (await settledHeap()) <= limitBytes || undefined,
        );
      } finally {
        await clerk.close();
        await cluster.close();
      }
    });
  }
});

/** Writes concurrently the puts numbered from `first` up to, but not including, `end`. */
const putter = (clerk: Clerk) => async (first: number, end: number) => {
  let next = first;
  const worker = async () => {
    while (next < end) {
      const number = next;
      next += 1;
      await clerk.put(`key-${number % keyCount}`, `value-${number}`);
    }
  };
  await Promise.all(Array.from({ length: concurrentPuts }, worker));
};

/** Number of slots that are applied and still in the log. */
function retainedSlots(replica: RunningReplica): number {
  const { applied, min } = replica.status().log;
  if (applied === undefined) throw new Error(`replica ${replica.id} has applied nothing`);
  return applied - min;
}

const untilTruncated = (replicas: readonly RunningReplica[]): Promise<true> =>
  until(
    `no replica retains more than ${retainedSlotsLimit} slots`,
    hangLimitMs,
    () => replicas.every((replica) => retainedSlots(replica) <= retainedSlotsLimit) || undefined,
  );

/** Heap size after forced garbage collections. */
async function settledHeap(): Promise<number> {
  if (global.gc === undefined) throw new Error('run with --expose-gc');
  for (let collection = 0; collection < 3; collection += 1) {
    global.gc();
    await sleep(10);
  }
  return process.memoryUsage().heapUsed;
}

const megabytes = (bytes: number): string => `${(bytes / 2 ** 20).toFixed(1)} MiB`;
