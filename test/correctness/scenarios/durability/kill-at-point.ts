import { mkdtempSync } from 'node:fs';
import { join } from 'node:path';
import type { Random } from '../../../../src/runtime/random.js';
import { claimantOf } from './kill-switch.js';
import { highestSlotIn } from './killed-directory.js';
import { eventBefore, titleOf, type PointKill } from './point-kills.js';
import type { ProcessCluster } from './process-cluster.js';
import type { KillAt } from './replica-settings.js';
import type { Workload } from './workload.js';

/** Minimum number of completed calls before and after each restart. */
const callsBetween = 30;

type ClaimedKill = KillAt & { readonly claimPath: string };

/** Kills one replica at a point, and returns when all replicas serve again. */
export async function killAndRestart(
  kill: PointKill,
  cluster: ProcessCluster,
  workload: Workload,
  random: Random,
): Promise<void> {
  const { point, situation, role, maxCount } = kill;
  const chosen = cluster.ids[random.below(cluster.ids.length)]!;
  const killAt: ClaimedKill = {
    point,
    count: 1 + random.below(maxCount),
    ...(role === undefined ? {} : { role }),
    claimPath: join(mkdtempSync(join(cluster.directory, 'kill-')), 'claim'),
  };
  if (situation !== 'under load' && situation !== 'in an election') {
    await workload.progress(callsBetween);
    await cluster.kill(chosen);
  }
  if (situation === 'after its absence') await waitUntilTruncated(chosen, cluster, workload);
  if (situation === 'after a restart' || situation === 'after its absence') cluster.start(chosen, killAt);
  else for (const id of cluster.runningIds) cluster.replica(id).arm(killAt);
  const provoke = situation === 'in an election' ? leaderKiller(cluster, killAt) : undefined;
  const findKilled = async (): Promise<number | undefined> => {
    const claimant = claimantOf(killAt.claimPath);
    if (claimant !== undefined) return claimant;
    workload.expectNoFailure();
    await provoke?.();
    return undefined;
  };
  const event = eventBefore(kill);
  const what = `a replica passes ${point}`;
  const killed = await (event === undefined
    ? workload.until(what, findKilled)
    : workload.untilAfter(event, what, findKilled));
  await cluster.kill(killed);
  console.log(`    replica ${killed} killed at pass ${killAt.count} of ${titleOf(kill)}`);
  for (const id of cluster.ids) if (!cluster.runningIds.includes(id)) cluster.start(id);
  await cluster.waitUntilServing();
  await workload.progress(callsBetween);
}

/** Returns a function that restarts the leader, unless the election after the last restart may still be in progress. */
function leaderKiller(cluster: ProcessCluster, killAt: ClaimedKill): () => Promise<void> {
  let nextAtCalls = 0;
  return async () => {
    const leader = cluster.operationCount < nextAtCalls ? undefined : await cluster.leader();
    if (leader === undefined || claimantOf(killAt.claimPath) !== undefined) return;
    await cluster.kill(leader);
    cluster.start(leader, killAt);
    nextAtCalls = cluster.operationCount + callsBetween;
  };
}

/** Waits until the others have truncated slots that a killed replica lacks. */
async function waitUntilTruncated(id: number, cluster: ProcessCluster, workload: Workload): Promise<void> {
  const lacked = (await highestSlotIn(cluster.dataDirectory(id))) + 1;
  await workload.untilAfter('truncation', `the others have truncated slot ${lacked}`, async () => {
    workload.expectNoFailure();
    const statuses = await Promise.all(cluster.runningIds.map((other) => cluster.endpoint(other).status()));
    return statuses.every((status) => (status?.slots?.floor ?? 0) > lacked) ? true : undefined;
  });
}
