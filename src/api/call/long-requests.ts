import { tooBusy } from '../../replica/request-queue.js';
import type { Attempt, TaskStep } from './task.js';

/** Shorter requests are bounded by their number, so renewals and small writes pass while long ones are rejected. */
const longRequestBytes = 1024;
/** Admits a request of the largest size, however small the heap is. */
const leastLimitBytes = 16 * 2 ** 20;
/** Of the limit for lists. This makes a tenth of the heap. */
const limitShare = 0.4;

/** A task passes the stages again within its first attempt if its keys have moved, or the permissions have changed. */
const counted = new WeakSet<object>();

/**
 * The stage that bounds the long requests in progress, whether they wait for the log, for a leader or for another group. A write is held
 * four times meanwhile: as received, encoded, as a command and in its batch. The limits of the queues count it once, and ignore the heap.
 */
export function limitLongRequests(next: TaskStep): TaskStep {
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
  const { tasks } = attempt;
  const totalBytes = tasks.longRequestBytes + bytes;
  if (totalBytes > leastLimitBytes && totalBytes > limitShare * tasks.replica.view().copyMemory().limitBytes)
    throw tooBusy;
  tasks.longRequestBytes = totalBytes;
  counted.add(attempt.task);
  try {
    return await next(attempt);
  } finally {
    counted.delete(attempt.task);
    tasks.longRequestBytes -= bytes;
  }
}
