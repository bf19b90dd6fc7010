// Counts the elections of Synod and of etcd, which run side by side beside busy loops. Asserts nothing.
// Usage: node build/bench/elections.js [--loops n] [--seconds n] [--etcd program]
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { parseArgs } from 'node:util';
import { MemberClient, statusesOf } from './load/member-client.js';
import { etcd } from './systems/etcd.js';
import { synod } from './systems/synod.js';
import type { Cluster } from './systems/system.js';
import { stop, Workspace } from './systems/workspace.js';

const putIntervalMs = 100;
const putTimeoutMs = 10_000;

function integerOf(flag: string, text: string, lowest: number, highest: number): number {
  const value = Number(text);
  if (Number.isInteger(value) && value >= lowest && value <= highest) return value;
  throw new RangeError(`${flag} must be an integer from ${lowest} to ${highest}`);
}

/** The highest term of all members. Each election raises it, also one without a winner. */
async function termOf(cluster: Cluster): Promise<number> {
  return Math.max(...(await statusesOf(cluster)).map(({ raftTerm }) => Number(raftTerm)));
}

/** Writes through each member, one put at a time. */
async function putUntil(cluster: Cluster, endMs: number): Promise<string> {
  const counts = { answered: 0, failed: 0 };
  const write = async (port: number): Promise<void> => {
    const client = new MemberClient(cluster, port);
    while (performance.now() < endMs) {
      await client.put(`key-${port}`, putTimeoutMs).then(
        () => (counts.answered += 1),
        () => (counts.failed += 1),
      );
      await sleep(putIntervalMs);
    }
    client.close();
  };
  await Promise.all(cluster.ports.map(write));
  return `${counts.answered} puts, ${counts.failed} failed`;
}

const { values } = parseArgs({
  options: {
    loops: { type: 'string', default: '60' },
    seconds: { type: 'string', default: '360' },
    etcd: { type: 'string', default: 'etcd' },
  },
});
const loopCount = integerOf('--loops', values.loops, 0, 256);
const seconds = integerOf('--seconds', values.seconds, 1, 3600);

const workspace = new Workspace(tmpdir());
process.once('exit', () => workspace.close());
for (const signal of ['SIGINT', 'SIGTERM']) process.once(signal, () => process.exit(1));

const systems = [synod(workspace), etcd(workspace, values.etcd)];
const running = await Promise.all(
  systems.map(async (system) => {
    const cluster = await system.start(join(workspace.directory, system.name));
    return { name: system.name, cluster, firstTerm: await termOf(cluster) };
  }),
);
// Each loop ends by itself, even if this process is killed.
const loops = Array.from({ length: loopCount }, () =>
  workspace.spawn('bash', ['-c', `while ((SECONDS <= ${seconds})); do :; done`]),
);
const endMs = performance.now() + seconds * 1000;
const puts = await Promise.all(running.map(({ cluster }) => putUntil(cluster, endMs)));
await Promise.all(loops.map((loop) => stop(loop, 'SIGKILL')));
console.log(`${seconds} s beside ${loopCount} busy loops`);
for (const [index, { name, cluster, firstTerm }] of running.entries())
  console.log(`${name}: ${(await termOf(cluster)) - firstTerm} elections, ${puts[index] ?? ''}`);
await workspace.stopAll();
