/** The stages that enter a task into the queue for longer than its request to the log, for which the frontend takes the turn. */

import { noPlace, type ListTurn } from '../../replica/queue/list-turn.js';
import { tooBusy } from '../../replica/queue/rejections.js';
import { whenPermitted } from './permissions.js';
import type { Attempt, TaskStep } from './task.js';

/** Shorter requests are bounded by their number. */
const longRequestBytes = 1024;

/** A task passes the stages again within its first attempt if its keys have moved, or the permissions have changed. */
const counted = new WeakSet<object>();

/** Counts a long request against the memory of its client. It precedes the permissions, whose check can wait for a leader. */
export function countLongRequests(next: TaskStep): TaskStep {
  return (attempt) => {
    const bytes = lengthOf(attempt);
    return bytes < longRequestBytes || counted.has(attempt.task)
      ? next(attempt)
      : runCounted(attempt, bytes, next);
  };
}

function lengthOf<Response>({ task, call }: Attempt<Response>): number {
  // The requests of a stream are not the message of their call.
  const isTextWrite = task.kind === 'text' && task.request.kind === 'write';
  return isTextWrite ? task.request.write.fields.length : call.message.length;
}

async function runCounted<Response>(
  attempt: Attempt<Response>,
  bytes: number,
  next: TaskStep,
): Promise<Response> {
  const { tasks, task, call } = attempt;
  const { longRequests } = tasks.replica.queue;
  const holder = { user: call.user, connection: call.client };
  if (!longRequests.tryTake(holder, bytes)) throw tooBusy;
  counted.add(task);
  try {
    return await next(attempt);
  } finally {
    counted.delete(task);
    longRequests.release(holder, bytes);
  }
}

/** Lets long lists take turns. It precedes the stage for memory, so a list holds none while it waits. */
export function takeListTurns(next: TaskStep): TaskStep {
  return (attempt) => {
    const { task, tasks, call } = attempt;
    if (task.kind !== 'read' || task.ranges.every(({ end }) => end === undefined)) return next(attempt);
    attempt.turn = tasks.replica.queue.listTurn(call);
    // Permissions can change during a wait.
    return inTurn(attempt.turn, (hasWaited) => (hasWaited ? whenPermitted(attempt, next) : next(attempt)));
  };
}

/** Runs a list, and again if it had to wait for a place. */
export async function inTurn<Response>(
  turn: ListTurn,
  run: (hasWaited: boolean) => Promise<Response>,
): Promise<Response> {
  for (let hasWaited = false; ; hasWaited = true) {
    try {
      return await run(hasWaited);
    } catch (error) {
      turn.end();
      if (error !== noPlace) throw error;
    }
    await turn.wait();
  }
}
