import { majorityOf } from '../../bootstrap/members.js';
import { counted, formatDuration } from '../format.js';
import { ownCommand } from '../own-command.js';
import { earlyExitLimit, earlyExitMs, type NextAction, type ProcessExit } from './supervisor.js';

export interface ClusterSummary {
  readonly replicas: readonly unknown[];
  readonly runningCount: number;
  /** Undefined for primary/backup, whose replicas do not vote and restart empty. */
  readonly majority: number | undefined;
}

export interface ExitedProcess {
  /** For instance `replica 1`. */
  readonly name: string;
  readonly pid: number;
}

/** Cause, remaining replicas and next action, on one line. */
export const replicaExitMessage = (
  process: ExitedProcess,
  exit: ProcessExit,
  action: NextAction,
  cluster: ClusterSummary,
): string => `${exitText(process, exit)}; ${remainingText(cluster)}; ${actionText(action, cluster)}`;

export const viewServiceExitMessage = (process: ExitedProcess, exit: ProcessExit): string =>
  `${exitText(process, exit)}; not restarted, because the replicas reject a new view service: they continue in the ` +
  'current view, without failover; stop with Ctrl-C and start a new cluster';

const exitText = ({ name, pid }: ExitedProcess, { description, reason }: ProcessExit): string =>
  `${name} (pid ${pid}) ${reason === undefined ? description : `${description}: ${reason}`}`;

function remainingText({ replicas, runningCount, majority }: ClusterSummary): string {
  const running = `${runningCount} of ${replicas.length} replicas running`;
  if (majority === undefined) {
    return runningCount > 0
      ? running
      : `${running}, all data is lost: stop with Ctrl-C and start a new cluster`;
  }
  return runningCount >= majority
    ? running
    : `${running}, fewer than the majority of ${majority}: the cluster is unavailable`;
}

function actionText(action: NextAction, { runningCount, majority }: ClusterSummary): string {
  switch (action.kind) {
    case 'restart':
      return `restarting in ${formatDuration(action.delayMs)}${majority === undefined ? ' with empty state' : ''}`;
    case 'wait':
      return 'stays down until you start it from the page';
    case 'state-lost':
      return (
        'not restarted, because its votes were in memory: without them it must not rejoin with the same id' +
        (runningCount < (majority ?? 1) ? '; stop with Ctrl-C and start a new cluster' : '')
      );
    case 'permanent-failure':
      return 'not restarted, because it would fail again';
    case 'too-many-exits':
      return (
        `not restarted after ${earlyExitLimit} exits within ${formatDuration(earlyExitMs)} of a start; ` +
        'fix the cause, then stop with Ctrl-C and run synod dev again'
      );
  }
}

/** For instance `3 replicas: tolerates 1 failure (majority 2)`. */
export function faultToleranceText(replicaCount: number): string {
  const majority = majorityOf(replicaCount);
  const failures = replicaCount - majority;
  const tolerance = failures === 0 ? 'no failure' : counted(failures, 'failure');
  // An even size adds a replica without adding tolerance.
  const hint = replicaCount % 2 === 0 ? `, the same as ${counted(replicaCount - 1, 'replica')}` : '';
  return `${counted(replicaCount, 'replica')}: tolerates ${tolerance} (majority ${majority})${hint}`;
}

/**
 * Commands to try once the cluster is ready.
 * @param flag with a leading space, the flag that client commands need to find the cluster; empty if none
 * @param failure a failure that the cluster tolerates; undefined if none
 * @param setup a command to run first; undefined if none
 */
export const nextSteps = (flag: string, failure: string | undefined, setup?: string): string =>
  [
    'try in another terminal:',
    ...(setup === undefined ? [] : [`  ${setup}`]),
    `  ${ownCommand()} put greeting hello${flag}`,
    `  ${ownCommand()} get greeting${flag}`,
    `  ${ownCommand()} status${flag}`,
    ...(failure === undefined ? [] : [failure]),
    'press Ctrl-C to stop the cluster',
  ].join('\n');
