import { rm } from 'node:fs/promises';
import { join } from 'node:path';
import { loadClerks } from './load/clerks.js';
import { loadEtcdClient } from './load/etcd-client.js';
import { pauseAfterKill } from './load/pause.js';
import type { Seen } from './load/seen.js';
import { loadUnary, type LoadContext } from './load/unary.js';
import { leaderLoad, type Load, type Stage } from './plan.js';
import type { Sample } from './results.js';
import { countSegments } from './systems/segments.js';
import { operations, type Cluster, type System } from './systems/system.js';
import { cpuSecondsOf, peakBytesOf, untilIdle } from './systems/usage.js';
import { stop, type Workspace } from './systems/workspace.js';

const warmUpInFlight = 64;
const warmUpSeconds = { concurrent: 2, sequential: 4 };

type Context = Omit<LoadContext, 'begin'>;

async function countersOf(cluster: Cluster) {
  const { processes } = cluster;
  const pids = new Set(processes.map(({ pid }) => pid ?? 0));
  return { syncs: await cluster.syncs(), segments: countSegments(pids), cpuSeconds: cpuSecondsOf(processes) };
}

function send(
  context: LoadContext,
  load: Load,
  checkout: string | null,
  end: () => Promise<void>,
): Promise<Seen> {
  switch (load.kind) {
    case 'unary':
      return loadUnary(context, load);
    case 'clerks':
      return loadClerks(context, load, checkout ?? '');
    case 'fresh':
      return loadEtcdClient(context, load, end);
  }
}

async function measure(context: Context, load: Load, checkout: string | null): Promise<Sample> {
  const { cluster } = context;
  let before = await countersOf(cluster);
  const begin = async () => {
    before = await countersOf(cluster);
  };
  if (load.operation === 'start') before.cpuSeconds = 0;
  let after: typeof before | undefined;
  const end = async (): Promise<void> => {
    after = await countersOf(cluster);
  };
  const seen = await send({ ...context, begin }, load, checkout, end);
  after ??= await countersOf(cluster);
  const each = (first: number | null, last: number | null) =>
    first === null || last === null || seen.answered === 0 ? null : (last - first) / seen.answered;
  return {
    perSecond: seen.answered / seen.seconds,
    meanMs: seen.meanMs,
    p99Ms: seen.p99Ms ?? null,
    worstMs: seen.worstMs,
    failed: seen.failed,
    cpuMicroseconds: each(before.cpuSeconds * 1e6, after.cpuSeconds * 1e6),
    syncs: each(before.syncs, after.syncs),
    segments: each(before.segments, after.segments),
  };
}

const isSequential = (load: Load): boolean => load.kind === 'unary' && load.inFlight === 1;

/** Synod commits such writes to its state file every few seconds, so a short load would contain either a whole commit or none. */
const isHeavyWrite = (load: Load): boolean =>
  load.kind === 'unary' && load.operation !== 'get' && load.target === 'leader' && load.inFlight >= 64;

/** Lets Node.js optimize the code that the loads will run. */
async function warm(context: Context, loads: readonly Load[]): Promise<void> {
  const begin = () => Promise.resolve();
  const { concurrent, sequential } = warmUpSeconds;
  for (const operation of operations) {
    const ofOperation = loads.filter((load) => load.operation === operation);
    if (ofOperation.length > 0)
      await loadUnary({ ...context, seconds: concurrent, begin }, leaderLoad(operation, warmUpInFlight));
    // Sequential requests depend on code that runs once per batch, which is optimized only after thousands of batches.
    if (ofOperation.some(isSequential))
      await loadUnary({ ...context, seconds: sequential, begin }, leaderLoad(operation, 1));
  }
}

function isPossible(load: Load, system: System, { paths, ports }: Cluster): boolean {
  if (load.kind === 'fresh') return system.hasEtcdApi;
  if (load.kind === 'clerks') return system.checkout !== null;
  return paths[load.operation] !== undefined && (load.target === 'leader' || ports.length > 1);
}

export interface StageResult {
  readonly samples: readonly { readonly load: Load; readonly sample: Sample }[];
  readonly peakBytes: number;
  readonly pauseMs: number | null;
}

export interface StagePlan extends Stage {
  readonly seconds: number;
  readonly heavyWriteSeconds: number;
  readonly onSample: (load: Load, sample: Sample) => void;
}

/** Starts a system with empty directories, runs the loads of the stage that it supports, and stops it. */
export async function runStage(workspace: Workspace, system: System, plan: StagePlan): Promise<StageResult> {
  const directory = join(workspace.directory, 'data');
  const cluster = await system.start(directory, plan.delayMs);
  const context = { workspace, cluster, seconds: plan.seconds };
  const loads = plan.loads.filter((load) => isPossible(load, system, cluster));
  if (!plan.isFresh) await warm({ ...context, leader: await cluster.leader() }, loads);
  const samples = [];
  for (const load of loads) {
    // A load on one key must not pay for a commit that the load before it has started.
    if (load.kind === 'unary') await untilIdle(() => cpuSecondsOf(cluster.processes));
    // Elections are possible under load.
    const leader = await cluster.leader();
    const seconds = isHeavyWrite(load) ? plan.heavyWriteSeconds : plan.seconds;
    const sample = await measure({ ...context, leader, seconds }, load, system.checkout);
    plan.onSample(load, sample);
    samples.push({ load, sample });
  }
  const peakBytes = peakBytesOf(cluster.processes);
  const pauseMs = plan.withPause && cluster.processes.length > 1 ? await pauseAfterKill(cluster) : null;
  // After SIGTERM, etcd's leader spends seconds trying to hand over to members that are stopping too.
  const signal = system.kind === 'etcd' ? 'SIGKILL' : 'SIGTERM';
  await Promise.all(cluster.processes.map((child) => stop(child, signal)));
  await rm(directory, { recursive: true, force: true });
  return { samples, peakBytes, pauseMs };
}
