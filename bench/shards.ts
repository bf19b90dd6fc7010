import type { ChildProcess } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { ShardServiceService as service } from '../gen/synod/shard/v1/shard.js';
import { Clerk } from '../src/index.js';
import { parseAddress } from '../src/rpc/address.js';
import { unaryCall } from '../src/rpc/channel.js';
import { openClientChannel } from '../src/rpc/client-channel.js';
import { endless } from '../src/state/mvcc/spans.js';
import { StatusClient } from '../src/status/client.js';
import { growTenfold, keyAt } from '../test/sim/light-groups.js';
import { leaderOf } from './load/member-client.js';
import { paced, saturated } from './load/puts.js';
import { runSlices } from './load/slices.js';
import { ImitatedGroups } from './many-groups/imitation.js';
import { putsPerSimulatedSecond } from './many-groups/scaling.js';
import { median, percentile } from './statistics.js';
import { synod } from './systems/synod.js';
import type { Cluster } from './systems/system.js';
import { cpuSecondsOf, untilIdle } from './systems/usage.js';
import { outputOf, stop, Workspace } from './systems/workspace.js';

// Measures groups and moves: node build/bench/shards.js [cpu] [disk] [passed-on] [move] [large-move] [reads] [idle] [root] [scaling] [growth]

type Group = Pick<Cluster, 'ports' | 'processes'>;

const rounds = 3;
const prefixes = ['a/', 'b/', 'c/'];
let workspace: Workspace;

const endpointsOf = ({ ports }: Group): string[] => ports.map((port) => `127.0.0.1:${port}`);
const newDirectory = (): string => join(workspace.directory, randomBytes(4).toString('hex'));

const startGroup = (): Promise<Cluster> => synod(workspace).start(newDirectory());

async function startSlowGroup(): Promise<Group> {
  const ports = await workspace.freePorts(3);
  const peers = ports.map((port, index) => ({ id: index + 1, address: `127.0.0.1:${port}` }));
  const start = ({ id, address }: (typeof peers)[number]): ChildProcess =>
    workspace.spawn(process.execPath, [
      'build/bench/slow-replica.js',
      JSON.stringify({ id, peers, listen: address, dataDirectory: newDirectory() }),
    ]);
  const group = { ports, processes: peers.map(start) };
  await command(group, 'shard', 'list');
  return group;
}

const command = (root: Group, ...words: string[]): Promise<string> =>
  outputOf(
    workspace.spawn(process.execPath, [
      'build/src/cli/main.js',
      ...words,
      '--endpoints',
      endpointsOf(root).join(),
      '--timeout',
      '60s',
    ]),
  );

async function addGroup(root: Group, group: Group): Promise<void> {
  // A new group must be empty, and the check for readiness has written a key.
  const clerk = new Clerk({ endpoints: endpointsOf(group) });
  await clerk.delete({ from: '', to: '\0' });
  await clerk.close();
  await command(root, 'group', 'add', ...endpointsOf(group).slice(0, 1));
}

/** Gives each group one of the prefixes. */
async function shard(root: Group, ...others: Group[]): Promise<void> {
  await command(root, 'shard', 'allow', '', '--allow-empty-prefix', '--depth', '1');
  await command(root, 'shard', 'balance', 'off');
  for (const group of others) await addGroup(root, group);
  for (const index of others.keys())
    await command(root, 'shard', 'move', prefixes[index + 1] ?? '', String(index + 2));
}

/** Runs two measurements in turn, after one round to warm up. */
async function compare(
  title: string,
  first: () => Promise<number>,
  second: () => Promise<number>,
): Promise<void> {
  const pairs: [number, number][] = [];
  for (let round = 0; round <= rounds; round += 1) pairs.push([await first(), await second()]);
  const measured = pairs.slice(1);
  console.log(
    `${title}: ${median(measured.map(([one, other]) => one / other)).toFixed(2)} (${measured.map((pair) => pair.map(Math.round).join(' / ')).join(', ')})`,
  );
}

type Measure = (clerk: Clerk, groups: readonly Group[]) => Promise<number>;

async function threeAgainstOne(title: string, start: () => Promise<Group>, measure: Measure): Promise<void> {
  const [single, ...groups] = [await start(), await start(), await start(), await start()] as const;
  await shard(...groups);
  const [ofThree, ofOne] = [
    new Clerk({ endpoints: endpointsOf(groups[0]) }),
    new Clerk({ endpoints: endpointsOf(single) }),
  ];
  await compare(
    `${title}, three groups / one`,
    () => measure(ofThree, groups),
    () => measure(ofOne, [single]),
  );
  await Promise.all([ofThree.close(), ofOne.close()]);
}

const cpuPerPut: Measure = async (clerk, groups) => {
  const before = groups.map(({ processes }) => cpuSecondsOf(processes));
  const { length } = await paced(clerk, prefixes.slice(0, groups.length), 1000, sleep(5000));
  const seconds = groups.map(({ processes }, index) => cpuSecondsOf(processes) - (before[index] ?? 0));
  const total = seconds.reduce((sum, own) => sum + own);
  if (groups.length > 1)
    console.log(`  shares: ${seconds.map((own) => `${Math.round((100 * own) / total)} %`).join(', ')}`);
  return (1e6 * total) / length;
};

const putsPerSecond: Measure = async (clerk, groups) => {
  const startMs = performance.now();
  const count = await saturated(clerk, prefixes.slice(0, groups.length), (next) =>
    performance.now() - startMs < 8000 ? `${next % 100}` : undefined,
  );
  return (1000 * count) / (performance.now() - startMs);
};

async function passedOn(): Promise<void> {
  const [root, other] = [await startGroup(), await startGroup()];
  await addGroup(root, other);
  const rateAt = async (cluster: Cluster): Promise<number> => {
    const target = { ...cluster, processes: [...root.processes, ...other.processes] };
    const [measured] = await runSlices(workspace, [target], {
      workload: 'put',
      slices: 1,
      count: 20_000,
      clients: 256,
    });
    return measured === undefined ? NaN : measured.operations / measured.seconds;
  };
  await compare(
    'etcd puts per second, passed on / direct',
    () => rateAt(other),
    () => rateAt(root),
  );
}

/** Resolves when a new replica has the data of a group, with a function that removes it. */
async function fetchByNewMember(group: Group): Promise<() => Promise<unknown>> {
  const [first = ''] = endpointsOf(group);
  const status = new StatusClient(first);
  const replica = await status.getStatus({ timeoutMs: 10_000 }).finally(() => status.close());
  const [port = 0, peerPort = 0] = await workspace.freePorts(2);
  const member = workspace.serve(process.execPath, [
    ...[
      'build/src/cli/main.js',
      'serve',
      '--join',
      replica.reachable ? replica.peerAddress : first,
      '--data-dir',
      newDirectory(),
    ],
    ...['--listen', `127.0.0.1:${port}`, '--peer-listen', `127.0.0.1:${peerPort}`, '--log-level=error'],
  ]);
  const clerk = new Clerk({ endpoints: [`127.0.0.1:${port}`], timeoutMs: 900_000 });
  await clerk.get('a/0');
  await clerk.close();
  return () => stop(member, 'SIGTERM').then(() => command(group, 'member', 'remove', '4'));
}

async function move(mebibytes: number): Promise<void> {
  const root = await startGroup();
  const other = await startGroup();
  await shard(root, other);
  const clerk = new Clerk({ endpoints: endpointsOf(root) });
  const meterCpu = (): (() => string) => {
    const usedSeconds = (): number[] => [root, other].map(({ processes }) => cpuSecondsOf(processes));
    const before = usedSeconds();
    return () => {
      const used = usedSeconds().map((seconds, index) => (seconds - (before[index] ?? 0)).toFixed(0));
      return `groups 1 and 2 use ${used.join(' and ')} s of CPU time`;
    };
  };
  const cpuOfFill = meterCpu();
  await saturated(clerk, ['a/'], (count) => (count < 256 * mebibytes ? `filled-${count}` : undefined));
  console.log(`puts of ${mebibytes} MiB: ${cpuOfFill()}`);
  const report = async <Result>(title: string, run: () => Promise<Result>): Promise<Result> => {
    await untilIdle(() => cpuSecondsOf([...root.processes, ...other.processes]));
    const [cpu, startMs, during] = [meterCpu(), performance.now(), run()];
    const waitsMs = await paced(clerk, ['a/'], 1000, during);
    const waits = [0.5, 0.99, 1].map((share) => Math.round(percentile(waitsMs, share) ?? NaN)).join(' / ');
    // One put begins in each millisecond.
    const longestAtMs = waitsMs.indexOf(percentile(waitsMs, 1) ?? NaN);
    console.log(
      `${title}: ${((performance.now() - startMs) / 1000).toFixed(1)} s; puts take ${waits} ms (median / p99 / longest); ` +
        `the longest began at ${(longestAtMs / 1000).toFixed(1)} s; ${cpu()}`,
    );
    return during;
  };
  await report('no move', () => sleep(30_000));
  const removeMember = await report(`a new member fetches ${mebibytes} MiB`, () => fetchByNewMember(root));
  await removeMember();
  await report(`move of ${mebibytes} MiB`, () => command(root, 'shard', 'move', 'a/', '2'));
  const channel = openClientChannel(parseAddress(endpointsOf(root)[0] ?? ''), {});
  const { shards } = await unaryCall(channel, service.query)({}, { timeoutMs: 10_000 });
  console.log(`the keys were frozen for ${shards.flatMap(({ frozenMs }) => frozenMs ?? []).join()} ms`);
  channel.close();
  await clerk.close();
}

/** A write precedes each read, so the other groups are always behind. */
async function reads(): Promise<void> {
  const groups = [await startGroup(), await startGroup(), await startGroup()] as const;
  await shard(...groups);
  await command(groups[0], 'shard', 'move', 'a/', '1');
  const clerk = new Clerk({ endpoints: endpointsOf(groups[0]) });
  const put = (): Promise<unknown> => clerk.put('a/key', 'value');
  const timed = async (call: () => Promise<unknown>, before?: () => Promise<unknown>): Promise<string> => {
    const timesMs: number[] = [];
    while (timesMs.length < 400) {
      await sleep(15).then(before);
      const startMs = performance.now();
      await call();
      timesMs.push(performance.now() - startMs);
    }
    return median(timesMs.slice(200)).toFixed(1);
  };
  console.log(`put: ${await timed(put)} ms`);
  for (const [title, prefix] of [
    ['one group', 'a/'],
    ['three groups', ''],
  ] as const) {
    const listMs = await timed(() => clerk.list({ prefix })[Symbol.asyncIterator]().next(), put);
    const changes = await clerk.watch({ prefix });
    console.log(
      `${title}: list ${listMs} ms; put and its event ${await timed(() => Promise.all([put(), changes.next()]))} ms`,
    );
    await changes.return(undefined);
  }
  await clerk.close();
}

/** The share of a core that each set of processes uses. */
async function coresOf(sets: readonly (readonly ChildProcess[])[], seconds: number): Promise<number[]> {
  const before = sets.map((set) => cpuSecondsOf(set));
  await sleep(1000 * seconds);
  return sets.map((set, index) => (cpuSecondsOf(set) - (before[index] ?? 0)) / seconds);
}

async function idle(): Promise<void> {
  const groups = [await startGroup(), await startGroup(), await startGroup()] as const;
  const separate = [await startGroup(), await startGroup(), await startGroup()];
  await shard(...groups);
  await sleep(15_000);
  const [joined = 0, alone = 0] = await coresOf(
    [groups, separate].map((set) => set.flatMap(({ processes }) => processes)),
    30,
  );
  console.log(`idle CPU time, three groups / three clusters: ${(joined / alone).toFixed(2)}`);
}

async function rootOfMany(): Promise<void> {
  const [root, imitated] = [await startGroup(), new ImitatedGroups()];
  await imitated.listen(999);
  const channel = openClientChannel(parseAddress(endpointsOf(root)[await leaderOf(root)] ?? ''), {});
  const options = { timeoutMs: 120_000 };
  await shard(root);
  for (let start = 0; start < 999; start += 37)
    await unaryCall(channel, service.join)(
      { peerAddresses: imitated.addresses.slice(start, start + 37) },
      options,
    );
  // Only the real group can be a source, so its shard is cut from the end. The further borders keep the counts even.
  const borders = Array.from({ length: 999 }, (_, index) => keyAt(10 * (999 - index)));
  while (borders.length > 0) await command(root, 'shard', 'split', ...borders.splice(0, 111));
  await command(
    root,
    'shard',
    'split',
    ...Array.from({ length: 7192 }, (_, index) => keyAt(10 * (index % 1000) + 1 + Math.floor(index / 1000))),
  );
  const { groups, shards } = await unaryCall(channel, service.query)({}, options);
  const loads = shards.map(({ start, group }, index) => ({
    group,
    start: start.toString(),
    end: shards[index + 1]?.start.toString() ?? endless,
    keys: 1000,
    bytes: 2 ** 27,
    requestsPerSecond: 100,
  }));
  for (const { number, clusterId } of groups)
    imitated.loads.set(
      clusterId,
      loads.filter(({ group }) => group === number),
    );
  await sleep(15_000);
  imitated.levels = 0;
  const cores = await coresOf(
    root.processes.map((one) => [one]),
    30,
  );
  console.log(
    `group 1 of ${groups.length}, ${shards.length} shards, ${Math.round(imitated.levels / 30)} reports per second: ${cores.map((share) => share.toFixed(2)).join(', ')} cores`,
  );
  channel.close();
  imitated.close();
}

async function scaling(): Promise<void> {
  const [one, many] = [await putsPerSimulatedSecond(1), await putsPerSimulatedSecond(16)];
  console.log(
    `simulated puts per second, 16 groups / one: ${(many / one).toFixed(1)} (${Math.round(many)} / ${Math.round(one)})`,
  );
}

const parts: Record<string, () => Promise<void>> = {
  cpu: () => threeAgainstOne('µs of CPU time for a put', startGroup, cpuPerPut),
  disk: () => threeAgainstOne('puts per second on disks of 2 MiB/s', startSlowGroup, putsPerSecond),
  'passed-on': passedOn,
  move: () => move(256),
  'large-move': () => move(2048),
  reads,
  idle,
  root: rootOfMany,
  scaling,
  growth: async () => console.log('from 100 to 1,000 simulated groups:', await growTenfold(100, 1000)),
};

process.on('exit', () => workspace.close());
for (const name of process.argv.length > 2 ? process.argv.slice(2) : Object.keys(parts)) {
  workspace = new Workspace(tmpdir());
  const run = parts[name];
  if (run === undefined) throw new RangeError(`the parts are ${Object.keys(parts).join(', ')}`);
  await run();
  workspace.close();
}
