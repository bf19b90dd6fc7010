import { logCallError } from '../../replica/requests/call-errors.js';
import { LogError } from '../../replicated-log/errors.js';
import { StoreRefused } from '../../state/reads/read-view.js';
import { checkOneUnit } from './placement.js';
import type { Call } from './call.js';
import { changeTask, unchanged, type TaskRunner, type TaskStep } from './task.js';

/** The stage that rejects a task which the cluster would not take from any client, because of its limits. */
export function checkAvailability(next: TaskStep): TaskStep {
  const check: TaskStep = (attempt) => {
    const { task } = attempt;
    const { replica } = attempt.tasks;
    if (task.kind === 'read' && !task.isRange) checkOneUnit(replica.administration.sharding, task.ranges);
    if (task.kind !== 'change') return next(attempt);
    const { kind } = task.operation;
    const { length } = task.write.fields;
    if (length > replica.requestLimits.bytes) {
      const detail = `the operation has ${length} bytes; the limit is ${replica.requestLimits.bytes}`;
      throw logCallError(new LogError({ kind: 'refused', reason: 'command-too-large', detail }));
    }
    if (kind === 'grant-lease' && !replica.view().hasRoomForLease) throw new StoreRefused('no-space');
    return next(attempt);
  };
  return (attempt) => {
    const { groups } = attempt.tasks;
    const closing = groups?.exist === true ? groups.closeNamed(attempt.task, attempt.call.signal) : undefined;
    return closing === undefined ? check(attempt) : closing.then(() => check(attempt));
  };
}

/**
 * The history is short until the first transaction (see `usedHistoryLimitBytes`), so a reader of the past runs an empty one.
 * Returns undefined if there is no need.
 */
export function lengthenHistory(tasks: TaskRunner, call: Call): Promise<unknown> | undefined {
  if (!tasks.replica.view().hasShortHistory) return undefined;
  const transaction = { compares: [], success: [], failure: [] };
  return tasks.run(changeTask({ kind: 'transaction', transaction }, unchanged), call);
}
