import type { VotingBackend } from '../../replica/service-backend.js';
import type { CancelSignal } from '../../runtime/cancellation.js';
import type { Clock } from '../../runtime/clock.js';
import { isClosed } from '../../state/administration.js';
import { laneCount } from '../../state/mvcc/lanes.js';
import { internalCall } from '../call/call.js';
import { taskRunner } from '../call/pipeline.js';
import { changeTask, unchanged } from '../call/task.js';
import { leaderOf } from './maintenance.js';

/** How much history is kept at least, unless the limit of its size is reached first. */
export type CompactionPolicy = { readonly retentionMs: number } | { readonly revisions: number };

/** As in etcd. */
const revisionIntervalMs = 300_000;
const samplesPerRetention = 10;
const shortestIntervalMs = 100;

/** Compacts the history until the signal aborts. Every replica samples revisions, so a new leader continues at once. */
export async function compactByPolicy(
  replica: VotingBackend,
  policy: CompactionPolicy,
  clock: Clock,
  signal: CancelSignal,
): Promise<void> {
  const { retentionMs, revisions } = { retentionMs: 0, revisions: 0, ...policy };
  const intervalMs =
    retentionMs === 0
      ? revisionIntervalMs
      : Math.max(shortestIntervalMs, Math.min(revisionIntervalMs, retentionMs / samplesPerRetention));
  let samples: { readonly dueMs: number; readonly revision: number }[] = [];
  for (;;) {
    await clock.sleep(intervalMs, signal);
    if (signal.aborted) return;
    const [view, nowMs] = [replica.view(), clock.now()];
    if (isClosed(view.administration)) continue;
    const step = replica.group.hasLanes ? laneCount : 1;
    samples.push({ dueMs: nowMs + retentionMs, revision: view.revision - step * revisions });
    const revision = samples.findLast(({ dueMs }) => dueMs <= nowMs)?.revision ?? 0;
    samples = samples.filter(({ dueMs }) => dueMs > nowMs);
    if (revision <= view.compactRevision || leaderOf(replica.status()) !== replica.identity.replica) continue;
    // The next round makes up for a failure.
    await taskRunner(replica)
      .run(changeTask({ kind: 'compact', revision }, unchanged), internalCall())
      .catch(() => undefined);
  }
}
