import { readdirSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import type { EngineName } from '../../../../src/replica/engine/engine.js';
import type { Random } from '../../../../src/runtime/random.js';
import { shuffled } from '../random-choices.js';
import type { Scenario } from '../report.js';
import type { Point } from './points.js';
import { ProcessCluster, type ClusterSettings } from './process-cluster.js';
import { isFullRun } from './rounds.js';
import { Workload } from './workload.js';

/** Small limits cause frequent snapshots, new segments and truncations. Short hello intervals speed up restarts. */
const smallLogOptions = {
  logLimitSlots: 200,
  logLimitBytes: 32 * 1024,
  // No snapshot is due while the history holds all changes of the log.
  historyLimitBytes: 1024 * 1024,
  segmentBytes: 32 * 1024,
  helloIntervalMs: 200,
};

/** A cluster with small logs, whose directories are checked after each kill. */
export const checkedCluster = (engine: EngineName): ClusterSettings => ({
  options: { ...smallLogOptions, engine },
  checksDirectories: true,
});

/** Minimum number of completed calls between two faults. */
const callsBetween = isFullRun ? 100 : 50;
const pauseLimitMs = isFullRun ? 1000 : 300;
/** Minimum number of completed calls while one replica is down. */
const callsDuringAbsence = 30;

/** A fault of the cluster. All replicas are running or starting when the promise resolves. */
export type Fault = (cluster: ProcessCluster, random: Random, workload: Workload) => Promise<void>;

export const killAll: Fault = async (cluster, random) => {
  await cluster.kill(...cluster.ids);
  for (const id of shuffled(cluster.ids, random)) {
    cluster.start(id);
    await sleep(random.below(100));
  }
};

/** Points that a replica passes soon after its start. */
const recoveryPoints: readonly Point[] = [
  'recovery-segment-synced',
  'recovery-segment-renamed',
  'segment-preallocated',
  'frame-begun',
  'frame-written',
  'frame-synced',
];

/**
 * Kills all replicas. In most cases, replica 1 starts only after the others have continued: writes acknowledged without
 * their vote would be lost. Some replicas are killed again during recovery or soon after it.
 */
export const cutPower: Fault = async (cluster, random, workload) => {
  await cluster.kill(...cluster.ids);
  const [late, ...others] = cluster.ids as [number, ...number[]];
  const first = random.below(4) === 0 ? cluster.ids : others;
  const killedAgain = first.filter((id) => {
    const point = random.below(2) === 0 ? recoveryPoints[random.below(recoveryPoints.length)] : undefined;
    cluster.start(id, point && { point, count: 1 });
    return point !== undefined;
  });
  // Restarted independently, because a replica may need the others to reach its kill point.
  const restarted = killedAgain.map(async (id) => {
    await cluster.waitForKill(id);
    cluster.start(id);
  });
  await Promise.all(restarted);
  if (first !== others) return;
  await cluster.waitUntilServing();
  await workload.progress(callsDuringAbsence);
  cluster.start(late);
};

/** Waits until each replica has a snapshot, from which its next start must recover. */
export async function waitForSnapshots(cluster: ProcessCluster, workload: Workload): Promise<void> {
  const hasSnapshot = (id: number): boolean =>
    readdirSync(cluster.dataDirectory(id)).some((name) => /^snapshot-\d+$/.test(name));
  await workload.untilAfter('snapshot', 'each replica has a snapshot', () => {
    workload.expectNoFailure();
    return cluster.ids.every(hasSnapshot) || undefined;
  });
}

export const repeated = (fault: Fault, rounds: number): Fault[] =>
  Array.from({ length: rounds }, () => fault);

export interface FaultRun {
  readonly engine: EngineName;
  readonly settings: ClusterSettings;
  readonly faults: readonly Fault[];
  /** Runs under load. */
  readonly beforeLastFault?: (cluster: ProcessCluster, workload: Workload) => Promise<void>;
  readonly random: Random;
  readonly observe: Scenario['observe'];
}

/** Injects faults while 16 clerks write, then verifies all acknowledged writes. */
export const runWithFaults = ({
  engine,
  settings,
  faults,
  random,
  observe,
  beforeLastFault,
}: FaultRun): Promise<void> =>
  ProcessCluster.with({ ...checkedCluster(engine), ...settings }, (cluster) =>
    Workload.during(observe(cluster), random, async (workload) => {
      for (const [index, fault] of faults.entries()) {
        if (index === faults.length - 1) await beforeLastFault?.(cluster, workload);
        await workload.progress(callsBetween);
        await workload.runFor(random.below(pauseLimitMs));
        await fault(cluster, random, workload);
        await cluster.waitUntilServing();
      }
      await workload.progress(callsBetween);
    }),
  );
