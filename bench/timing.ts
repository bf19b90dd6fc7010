// Measures what only a real clock can show, and asserts nothing. test/sim/timing has the limits in virtual time.
// Usage: node build/bench/timing.js [--rounds n] [part...]. The part `heal` runs only if it is named, and needs the namespaces that
// test/runner/mocha.ts gives an isolated file.
import { setTimeout as sleep } from 'node:timers/promises';
import { parseArgs } from 'node:util';
import { Clerk } from '../src/client/clerk.js';
import { StatusClient } from '../src/status/client.js';
import { RoutedClusters } from '../test/system/linux/routed-clusters.js';
import { besideBusyLoops } from '../test/system/processes/busy-loops.js';
import { killCommands } from '../test/system/processes/command.js';
import { devCluster, isRunning, type DevCluster } from '../test/system/processes/dev-cluster.js';
import { callBesideGreedyClients } from '../test/system/processes/greedy-clients.js';
import { temporaryDirectory } from '../test/system/processes/temporary-directory.js';
import { freePorts } from '../test/support/free-ports.js';
import { hangLimitMs } from '../test/support/run-settings.js';
import { until } from '../test/support/until.js';
import { median, summarize } from './statistics.js';
import { longestTurns } from './turns.js';

/** Values of one round, by their labels. */
type Figures = Readonly<Record<string, number>>;

const loadSeconds = 15;
const concurrentWrites = 64;
const busyProcesses = 24;
const outageMs = 45_000;

async function onCluster(measure: (cluster: DevCluster) => Promise<Figures>): Promise<Figures> {
  const directory = await temporaryDirectory();
  try {
    return await measure(await devCluster(await freePorts(3), directory.path));
  } finally {
    await killCommands();
    await directory.remove();
  }
}

/** Writes as fast as possible, and counts the ballots that a replica reports meanwhile. */
async function underLoad({ addresses }: DevCluster): Promise<Figures> {
  const clerk = new Clerk({ endpoints: addresses, timeoutMs: hangLimitMs });
  const client = new StatusClient(addresses[0] ?? '');
  const endMs = performance.now() + loadSeconds * 1000;
  const ballots = new Set<string>();
  let writeCount = 0;
  const write = async (key: string): Promise<void> => {
    for (; performance.now() < endMs; writeCount += 1) await clerk.put(key, 'value');
  };
  const watchLeader = async (): Promise<void> => {
    while (performance.now() < endMs) {
      const status = await client.getStatus({ timeoutMs: hangLimitMs });
      if (status.reachable && status.leader) ballots.add(status.leader.ballot);
      await sleep(100);
    }
  };
  try {
    await Promise.all([
      watchLeader(),
      ...Array.from({ length: concurrentWrites }, (_, key) => write(`${key}`)),
    ]);
  } finally {
    client.close();
    await clerk.close();
  }
  return { 'writes per second': writeCount / loadSeconds, elections: ballots.size - 1 };
}

const stopBy = (signal: NodeJS.Signals): Promise<Figures> =>
  onCluster(async ({ dev, replicas }) => {
    const pids = [dev.pid, ...replicas.map(({ pid }) => pid)];
    const startMs = performance.now();
    dev.kill(signal);
    await until('all processes have exited', hangLimitMs, () => !pids.some(isRunning) || undefined);
    return { [`ms from ${signal} of dev to the last exit`]: performance.now() - startMs };
  });

async function besideGreedyClients(): Promise<Figures> {
  const durationsMs = (await callBesideGreedyClients(400)).sort((one, other) => one - other);
  const p99Ms = durationsMs[Math.floor(0.99 * durationsMs.length)] ?? NaN;
  return { 'p50 latency in ms': median(durationsMs), 'p99 latency in ms': p99Ms };
}

async function afterOutage(): Promise<Figures> {
  const routed = await RoutedClusters.start();
  try {
    routed.network.dropAll();
    await sleep(outageMs);
    routed.network.heal();
    return Object.fromEntries(
      (await routed.recoveries()).flatMap(({ engine, serviceMs, lastReplicaMs }) => [
        [`ms until ${engine} responds`, serviceMs],
        [`ms until all replicas of ${engine} are back`, lastReplicaMs],
      ]),
    );
  } finally {
    await routed.stop();
  }
}

const parts = new Map<string, () => Promise<Figures>>([
  ['steady', () => onCluster(underLoad)],
  ['busy', () => onCluster((cluster) => besideBusyLoops(busyProcesses, () => underLoad(cluster)))],
  ['stop', async () => ({ ...(await stopBy('SIGTERM')), ...(await stopBy('SIGKILL')) })],
  ['greedy', besideGreedyClients],
  ['turns', longestTurns],
  ['heal', afterOutage],
]);

const { values, positionals } = parseArgs({
  options: { rounds: { type: 'string', default: '3' } },
  allowPositionals: true,
});
const roundCount = Number(values.rounds);
if (!Number.isInteger(roundCount) || roundCount < 1)
  throw new RangeError('--rounds must be a positive integer');

// Clusters are in process groups of their own, which Ctrl-C does not reach.
for (const signal of ['SIGINT', 'SIGTERM'])
  process.once(signal, () => void killCommands().then(() => process.exit(1)));

for (const name of positionals.length > 0
  ? positionals
  : [...parts.keys()].filter((part) => part !== 'heal')) {
  const measure = parts.get(name);
  if (measure === undefined)
    throw new RangeError(`there is no part "${name}", only ${[...parts.keys()].join(', ')}`);
  const rounds: Figures[] = [];
  while (rounds.length < roundCount) rounds.push(await measure());
  for (const label of Object.keys(rounds[0] ?? {})) {
    const summary = summarize(rounds.map((figures) => figures[label] ?? NaN));
    const range = `${summary.lowest.toFixed(0)} to ${summary.highest.toFixed(0)}`;
    console.log(`${name}: ${label}: ${summary.median.toFixed(0)} (${range})`);
  }
}
