/** Measures the processor time of metrics and traces, at one replica in memory. Needs h2load. */
import { execFile } from 'node:child_process';
import { once } from 'node:events';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { createServer } from 'node:http';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { promisify } from 'node:util';
import { PutRequest } from '../gen/synod/kv/v1/kv.js';
import { Cancellation } from '../src/runtime/cancellation.js';
import { MethodCounters } from '../src/server/monitoring/call-counters.js';
import { LogTimes } from '../src/server/monitoring/log-times.js';
import { startReplica } from '../src/server/start-replica.js';

const rounds = 7;
const warmUpRounds = 3;
/** Lets a replica send its last spans within its own measurement. */
const exportMs = 1100;
const calls = 30_000;
/** An empty reply of gRPC. A failed call has none. */
const replyBytes = 5;

interface Case {
  readonly name: string;
  readonly count: number;
  readonly run: () => unknown;
}

/** Prints the median for each case. The cases take turns, so that other load on the machine affects all alike. */
async function measure(cases: readonly Case[]): Promise<void> {
  const results = cases.map((measured) => ({ ...measured, timesUs: new Array<number>() }));
  for (let round = -warmUpRounds; round < rounds; round += 1) {
    for (const { run, count, timesUs } of results) {
      const before = process.cpuUsage();
      await run();
      const { user, system } = process.cpuUsage(before);
      if (round >= 0) timesUs.push((user + system) / count);
    }
  }
  for (const { name, timesUs } of results) {
    const medianUs = timesUs.sort((a, b) => a - b)[Math.floor(rounds / 2)] ?? NaN;
    process.stdout.write(`${name.padEnd(28)}${medianUs.toFixed(2).padStart(9)} µs\n`);
  }
}

const repeated = (name: string, step: () => void, count = 500_000): Case => ({
  name,
  count,
  run: () => {
    for (let done = 0; done < count; done += 1) step();
  },
});

const [counters, times, signal] = [new MethodCounters('', ''), new LogTimes(), new Cancellation()];
await measure([
  repeated('counting a call', () => counters.onEnd(0, counters.onStart())),
  repeated('timing a batch', () => {
    const command = times.onQueued(signal, true);
    command?.onProposed(1);
    times.onStorageEvent('frame-begun');
    times.onStorageEvent('frame-synced');
    times.onApplyStart(0);
    times.onApplyEnd(1);
    command?.onSettled(true);
  }),
]);

const directory = await mkdtemp(join(tmpdir(), 'synod-bench-'));
const body = join(directory, 'put');
const put = PutRequest.encode({ key: 'key', value: 'v'.repeat(100), session: undefined }).finish();
await writeFile(body, Buffer.from([0, 0, 0, 0, put.length, ...put]));
const receiver = createServer((request, response) => request.resume().on('end', () => response.end()));
await once(receiver.listen(0, '127.0.0.1'), 'listening');
const bound = receiver.address();
const endpoint = `http://127.0.0.1:${typeof bound === 'object' ? (bound?.port ?? 0) : 0}`;
const h2load = async (...words: string[]) => (await promisify(execFile)('h2load', words)).stdout;

async function write(address: string): Promise<void> {
  const url = `http://${address}/synod.kv.v1.KVService/Put`;
  const output = await h2load(`-n${calls}`, '-m64', '-d', body, '-H', 'content-type: application/grpc', url);
  // A gRPC error has the HTTP status 200 too, but no message.
  if (!output.includes(`(${calls * replyBytes}) data`)) throw new Error('some writes failed');
  await sleep(exportMs);
}

const replicas = await Promise.all(
  [undefined, 0, 0.01, 1].map(async (ratio, index) => ({
    name: `Put, ${ratio === undefined ? 'traces off' : `trace ratio ${ratio}`}`,
    replica: await startReplica({
      id: 1,
      peers: [{ id: 1, address: `unix:${directory}/${index}` }],
      listen: '127.0.0.1:0',
      ...(ratio !== undefined && { tracing: { endpoint, ratio } }),
    }),
  })),
);
await sleep(2000);
const writes = replicas.map(({ name, replica }) => ({
  name,
  count: calls,
  run: () => write(replica.address),
}));
await measure(writes.slice(0, -1));
// Apart from the others, which would pay for its garbage.
await measure(writes.slice(-1));
const metricsUrl = `http://${replicas[0]?.replica.address ?? ''}/metrics`;
await measure([{ name: 'scrape', count: 20, run: () => h2load('--h1', '-n20', metricsUrl) }]);
await Promise.all(replicas.map(({ replica }) => replica.close()));
receiver.close().closeAllConnections();
await rm(directory, { recursive: true });
