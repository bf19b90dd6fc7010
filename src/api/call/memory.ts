import type { ListTurn } from '../../replica/queue/list-turn.js';
import { CallError } from '../../rpc/call-error.js';
import type { CancelSignal } from '../../runtime/cancellation.js';
import { readsRanges } from '../../state/reads/long-reads.js';
import { isLoneDeletion } from '../../state/mvcc/transaction.js';
import { MemoryTaken, rangeOperationsOf, type RequestMemory } from '../../state/reads/request-memory.js';
import { servesTransaction } from '../../state/shards/ownership.js';
import { barrier } from './call.js';
import { whenPermitted } from './permissions.js';
import type { Attempt, Task, TaskStep } from './task.js';

/**
 * The stage that keeps the ranges of all tasks within the memory of the replica. A read counts its keys while it runs. A write is
 * counted before it is proposed, because every replica must then apply it. That reads its ranges, so the stage follows the permissions.
 */
export function checkMemory(next: TaskStep): TaskStep {
  const check: TaskStep = (attempt) => {
    const memory = memoryFor(attempt);
    return memory === undefined ? next(attempt) : runWithin(memory, attempt, next);
  };
  // A replica that is behind would count too few keys, and every replica would then run out of memory.
  return (attempt) =>
    holdsDeletedKeys(attempt)
      ? barrier(attempt.call, attempt.tasks.replica).then(() => whenPermitted(attempt, check))
      : check(attempt);
}

/** Whether a write deletes a range of this group whose keys are all in memory at once, as tombstones or for the response. */
function holdsDeletedKeys<Response>({ task, tasks }: Attempt<Response>): boolean {
  if (task.kind !== 'change' || task.operation.kind !== 'transaction') return false;
  const { transaction } = task.operation;
  if (!readsRanges(transaction) || (isLoneDeletion(transaction) && task.reveals.length === 0)) return false;
  const { sharding } = tasks.replica.administration;
  if (sharding !== undefined && !servesTransaction(sharding, transaction)) return false;
  return [...rangeOperationsOf(transaction)].some(({ kind }) => kind === 'delete');
}

function memoryFor<Response>({ task, tasks }: Attempt<Response>): RequestMemory | undefined {
  if (task.kind === 'read' && task.listsKeys === true) return tasks.replica.view().sharedMemory(true);
  return hasRanges(task) ? tasks.replica.view().sharedMemory() : undefined;
}

function hasRanges(task: Task<unknown>): boolean {
  if (task.kind === 'read') return task.ranges.some(({ end }) => end !== undefined);
  return (
    task.kind === 'change' && task.operation.kind === 'transaction' && readsRanges(task.operation.transaction)
  );
}

function runWithin<Response>(
  memory: RequestMemory,
  attempt: Attempt<Response>,
  next: TaskStep,
): Promise<Response> {
  attempt.memory = memory;
  memory.client = attempt.call.client;
  const run = async (hasWaited: boolean): Promise<Response> => {
    const measured = measure(attempt);
    if (measured !== undefined) await measured;
    // Permissions can change during a wait.
    return hasWaited || measured ? whenPermitted(attempt, next) : next(attempt);
  };
  return withinMemory(memory, attempt.call.signal, run, attempt.turn);
}

/** Runs a request, and again whenever it had to wait for memory. A list gives up its place before it waits. */
export async function withinMemory<Response>(
  memory: RequestMemory,
  signal: CancelSignal,
  run: (hasWaited: boolean) => Promise<Response>,
  turn?: ListTurn,
): Promise<Response> {
  for (let hasWaited = false; ; hasWaited = true) {
    try {
      const response = await run(hasWaited);
      if (memory.isKept && !signal.aborted) signal.addEventListener('abort', () => memory.release());
      else memory.release();
      return response;
    } catch (error) {
      memory.release();
      if (!(error instanceof MemoryTaken)) throw error;
      turn?.end();
      if (!(await memory.reserve(error.neededBytes, signal)))
        throw new CallError({ code: 'RESOURCE_EXHAUSTED', reason: 'QUEUE_FULL', message: error.message });
    }
  }
}

function measure<Response>({ task, tasks, memory, call }: Attempt<Response>): Promise<void> | undefined {
  if (task.kind !== 'change' || task.operation.kind !== 'transaction') return undefined;
  const view = tasks.replica.view();
  view.memory = memory;
  view.signal = call.signal;
  const check = view.memoryCheck(task.operation.transaction, task.reveals.length > 0);
  return check && view.runningRead().through(check());
}
