/** Counts requests only while an operator is looking, for one second at a time. Otherwise a task pays for one comparison. */

import { CallError } from '../../rpc/call-error.js';
import { keyOf } from '../../state/codec/encoded-write.js';
import { toBinaryString } from '../../runtime/bytes.js';
import { quotasNamedIn } from '../../state/parts/quota-check.js';
import { footprintOf } from '../../state/shards/ownership.js';
import { hostOf } from './caller.js';
import type { Attempt, Task, TaskStep } from './task.js';
import type { RateSums } from '../traffic/traffic-count.js';

/** Returns undefined for a task without keys. */
function requestOf(
  task: Task<unknown>,
): { readonly key: string | undefined; readonly bytes?: number } | undefined {
  if (task.kind === 'read') return { key: task.ranges[0]?.key };
  if (task.kind === 'change' && task.operation.kind === 'transaction')
    return { key: footprintOf(task.operation.transaction).ranges[0]?.key, bytes: task.write.fields.length };
  if (task.kind !== 'text') return undefined;
  const { request } = task;
  if (request.kind === 'write')
    return { key: toBinaryString(keyOf(request.write)), bytes: request.write.fields.length };
  return request.kind === 'get' && request.key !== ''
    ? { key: toBinaryString(Buffer.from(request.key)) }
    : undefined;
}

/** A response is encoded, in one piece or in parts, or it is the result of a get, or a function that will encode a long value. */
function bytesOf(response: unknown): number {
  if (typeof response === 'function') return 'valueBytes' in response ? Number(response.valueBytes) : 0;
  if (typeof response !== 'object' || response === null) return 0;
  if ('length' in response && typeof response.length === 'number') return response.length;
  return 'value' in response && typeof response.value === 'string' ? response.value.length : 0;
}

function countRefusal<Response>({ tasks, user, call }: Attempt<Response>, error: unknown): void {
  if (!(error instanceof CallError) || error.reason !== 'QUOTA_EXCEEDED') return;
  const [quota] = quotasNamedIn(error.message, tasks.replica.administration.quotas);
  if (quota === undefined) return;
  for (const count of tasks.traffic)
    count.addHeldBack('quota', quota.prefix, user?.name ?? '', hostOf(call.connection), 1);
}

/** Counts a task at the replica that the client has called, and so only once. */
export function countTraffic(next: TaskStep): TaskStep {
  const counted = <Response>(attempt: Attempt<Response>): Promise<Response> => {
    const { task, call, user, tasks } = attempt;
    const { key, bytes: writtenBytes } = requestOf(task) ?? {};
    if (key === undefined || call.isPassedOn === true) return next(attempt);
    const add = (amounts: RateSums['total']): void => {
      for (const count of tasks.traffic) count.add(key, user?.name ?? '', hostOf(call.connection), amounts);
    };
    const writes = Number(writtenBytes !== undefined);
    add({ reads: 1 - writes, writes, bytes: writtenBytes ?? key.length });
    return next(attempt).then(
      (response) => {
        add({ reads: 0, writes: 0, bytes: bytesOf(response) });
        return response;
      },
      (error: unknown) => {
        countRefusal(attempt, error);
        throw error;
      },
    );
  };
  return (attempt) => (attempt.tasks.traffic.size === 0 ? next(attempt) : counted(attempt));
}
