/**
 * Watches one process of a replica from outside. A busy machine delays a response but adds no CPU time, so the tight limits are in
 * CPU time. The limit in real time catches a replica that is idle and waits for good.
 */
import { status } from '@grpc/grpc-js';
import { setTimeout as sleep } from 'node:timers/promises';
import { KVService } from '../../../gen/etcdserverpb/rpc.js';
import { InspectServiceService } from '../../../gen/synod/inspect/v1/inspect.js';
import { remove } from '../../api/etcd/etcd-client.js';
import { attempt, type Call, type Connection } from './connection.js';
import { mebibyte } from './draws.js';
import type { SynodProcess } from './process.js';
import { machineSpeed, waitLimitMs, type Verdict } from './verdict.js';

/** Protects the machine, since a seed goes on beyond the limit. */
const fatalMemoryBytes = 2048 * mebibyte;
const freezeLimitCpuMs = 10_000;
/** Writes wait during a replay, a transfer and a large deletion. */
const progressLimitCpuMs = 90_000;
const sampleIntervalMs = 50;
const probeIntervalMs = 250;
/** A call can be lost, so another one follows. The first still counts: on a busy machine, every write can take longer than this. */
const overlapAfterMs = 30_000;
/** While this process is busy itself, a response can be waiting unread, so a late sample counts for no more than this. */
const sampleLimitMs = 500;

/** Measures the time since a repeated call last succeeded. */
class Probe {
  cpuMs = 0;
  realMs = 0;
  hasSucceeded = false;

  async repeat(child: SynodProcess, verdict: Verdict, send: () => Call): Promise<void> {
    while (child.isRunning) {
      await Promise.race([this.#attempt(send()), sleep(overlapAfterMs, undefined, { ref: false })]);
      await verdict.sleep(probeIntervalMs);
    }
  }

  async #attempt(call: Call): Promise<void> {
    if ((await call.drain()) !== status.OK) return;
    this.cpuMs = 0;
    this.realMs = 0;
    this.hasSucceeded = true;
  }
}

/** Before its first write, a process may have to copy the state and to repeat minutes of deletions. Each slot of that is progress. */
async function followCatchUp(child: SynodProcess, connection: Connection, write: Probe, verdict: Verdict) {
  let last: number | undefined;
  while (child.isRunning && !write.hasSucceeded) {
    const applied = (await attempt(connection.call(InspectServiceService.getStatus, {})))?.slots?.applied;
    if (applied !== undefined && applied !== last) [last, write.cpuMs] = [applied, 0];
    await verdict.sleep(4 * probeIntervalMs);
  }
}

/** Runs until the process ends. The connection must have no other calls. */
export async function monitor(
  name: string,
  child: SynodProcess,
  connection: Connection,
  verdict: Verdict,
): Promise<void> {
  const { memoryLimitBytes } = verdict;
  const response = new Probe();
  const write = new Probe();
  verdict.supervise(
    response.repeat(child, verdict, () => connection.send(InspectServiceService.getStatus, {})),
  );
  // A deletion also succeeds while the quota is full.
  verdict.supervise(
    write.repeat(child, verdict, () =>
      connection.send(KVService.deleteRange, remove('probe'), { 'grpc-timeout': '600S' }),
    ),
  );
  verdict.supervise(followCatchUp(child, connection, write, verdict));
  const fail = (cause: string) => verdict.fail(`${name} ${cause}`, child.lastLines());

  let before = { cpuMs: 0, realMs: performance.now() };
  while (child.isRunning) {
    const now = { cpuMs: child.cpuMs(), realMs: performance.now() };
    for (const probe of [response, write]) {
      probe.cpuMs += Math.min(sampleLimitMs, now.cpuMs - before.cpuMs);
      probe.realMs += machineSpeed() * Math.min(sampleLimitMs, now.realMs - before.realMs);
    }
    before = now;

    const memoryBytes = child.anonymousBytes();
    verdict.peakMemoryBytes = Math.max(verdict.peakMemoryBytes, memoryBytes);
    if (memoryBytes > memoryLimitBytes)
      verdict.record(
        'memory',
        `${name} exceeds ${memoryLimitBytes / mebibyte} MiB of anonymous memory`,
        child.lastLines(),
      );
    if (memoryBytes > fatalMemoryBytes)
      fail(`exceeds ${fatalMemoryBytes / mebibyte} MiB of anonymous memory`);

    // A replica does not listen while it starts.
    const freezeMs = response.hasSucceeded ? response.cpuMs : 0;
    verdict.longestFreezeMs = Math.max(verdict.longestFreezeMs, freezeMs);
    if (freezeMs > freezeLimitCpuMs)
      fail(`is frozen: no response in ${freezeLimitCpuMs / 1000} s of CPU time`);
    verdict.longestWriteMs = Math.max(verdict.longestWriteMs, write.cpuMs);
    if (write.cpuMs > progressLimitCpuMs || write.realMs > waitLimitMs)
      fail(
        `makes no progress: no write in ${Math.round(write.realMs / 1000)} s, with ${Math.round(write.cpuMs / 1000)} s of CPU time`,
      );
    await verdict.sleep(sampleIntervalMs);
  }
}
