import { readsRanges } from '../../state/long-reads.js';
import { whenPermitted } from './permissions.js';
import type { TaskStep } from './task.js';

/** The stage that rejects a transaction whose ranges would not fit into memory. It reads them, so it follows the permissions. */
export function checkMemory(next: TaskStep): TaskStep {
  return (attempt) => {
    const { task } = attempt;
    if (
      task.kind !== 'change' ||
      task.operation.kind !== 'transaction' ||
      !readsRanges(task.operation.transaction)
    )
      return next(attempt);
    const measure = attempt.tasks.replica.view().memoryCheck(task.operation.transaction);
    return measure === undefined ? next(attempt) : measure().then(() => whenPermitted(attempt, next));
  };
}
