import { rm } from 'node:fs/promises';
import { join } from 'node:path';
import { loadClerks } from './load/clerks.js';
import { pauseAfterKill } from './load/pause.js';
import { loadUnary, type LoadContext } from './load/unary.js';
import { defaultValueBytes, type Load } from './plan.js';
import type { Sample } from './results.js';
import { countSegments } from './systems/segments.js';
import type { Cluster, System } from './systems/system.js';
import { cpuSecondsOf, peakBytesOf, untilIdle } from './systems/usage.js';
import { stop, type Workspace } from './systems/workspace.js';

/** Code that runs once for each batch is optimized only after thousands of batches, which lone calls make the fastest. */
const warmUps = [
  { inFlight: 64, seconds: 2 },
  { inFlight: 1, seconds: 4 },
];

type Context = Omit<LoadContext, 'begin'>;

async function countersOf(cluster: Cluster) {
  const { processes } = cluster;
  const pids = new Set(processes.map(({ pid }) => pid ?? 0));
  return { syncs: await cluster.syncs(), segments: countSegments(pids), cpuSeconds: cpuSecondsOf(processes) };
}

async function measure(context: Context, load: Load, checkout: string | null): Promise<Sample> {
  const { cluster } = context;
  let before = await countersOf(cluster);
  const begin = async () => {
    before = await countersOf(cluster);
  };
  const seen =
    load.kind === 'unary'
      ? await loadUnary({ ...context, begin }, load)
      : await loadClerks({ ...context, begin }, load, checkout ?? '');
  const after = await countersOf(cluster);
  const each = (first: number | null, last: number | null) =>
    first === null || last === null || seen.answered === 0 ? null : (last - first) / seen.answered;
  return {
    perSecond: seen.answered / seen.seconds,
    meanMs: seen.meanMs,
    worstMs: seen.worstMs,
    failed: seen.failed,
    cpuMicroseconds: each(before.cpuSeconds * 1e6, after.cpuSeconds * 1e6),
    syncs: each(before.syncs, after.syncs),
    segments: each(before.segments, after.segments),
  };
}

/** Lets Node.js compile the code on the way of a call. */
async function warm(context: Context, loads: readonly Load[]): Promise<void> {
  for (const operation of new Set(loads.map((load) => load.operation))) {
    if (context.cluster.paths[operation] === undefined) continue;
    for (const { inFlight, seconds } of warmUps) {
      await loadUnary(
        { ...context, seconds, begin: () => Promise.resolve() },
        { kind: 'unary', operation, inFlight, valueBytes: defaultValueBytes, target: 'leader' },
      );
    }
  }
}

function isPossible(load: Load, system: System, { paths, ports }: Cluster): boolean {
  if (load.kind === 'clerks') return system.checkout !== null;
  return paths[load.operation] !== undefined && (load.target === 'leader' || ports.length > 1);
}

export interface Round {
  readonly samples: readonly { readonly load: Load; readonly sample: Sample }[];
  readonly peakBytes: number;
  readonly pauseMs: number | null;
}

export interface RoundPlan {
  readonly loads: readonly Load[];
  readonly seconds: number;
  readonly withPause: boolean;
  readonly onSample: (load: Load, sample: Sample) => void;
}

/** Starts a system with empty directories, runs all loads that it supports, and stops it. */
export async function runRound(workspace: Workspace, system: System, plan: RoundPlan): Promise<Round> {
  const directory = join(workspace.directory, 'data');
  const cluster = await system.start(directory);
  const context = { workspace, cluster, seconds: plan.seconds };
  await warm({ ...context, leader: await cluster.leader() }, plan.loads);
  const samples = [];
  // In reverse: the first loads, with few calls in flight, are the most sensitive to code that is not compiled yet.
  for (const load of plan.loads.toReversed()) {
    if (!isPossible(load, system, cluster)) continue;
    // A lone call must not pay for a snapshot that the heavier loads have started.
    if (load.kind === 'unary' && load.inFlight === 1) await untilIdle(() => cpuSecondsOf(cluster.processes));
    // Elections are possible under load.
    const leader = await cluster.leader();
    const sample = await measure({ ...context, leader }, load, system.checkout);
    plan.onSample(load, sample);
    samples.push({ load, sample });
  }
  const peakBytes = peakBytesOf(cluster.processes);
  const pauseMs = plan.withPause && cluster.processes.length > 1 ? await pauseAfterKill(cluster) : null;
  await Promise.all(cluster.processes.map(stop));
  await rm(directory, { recursive: true, force: true });
  return { samples: samples.toReversed(), peakBytes, pauseMs };
}
