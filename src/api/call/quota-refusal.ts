import { CallError } from '../../rpc/call-error.js';
import { everyKey, withPrefix } from '../../state/mvcc/key-range.js';
import { isPrefixQuotaMessage, quotasNamedIn, withoutUse } from '../../state/parts/quota-check.js';
import type { Attempt } from './task.js';

/** Removes the use from the refusal by a quota, unless the client may read the whole prefix. Returns any other error as it is. */
export function hideQuotaUse<Response>({ user, tasks }: Attempt<Response>, error: unknown): unknown {
  if (user === undefined || !(error instanceof CallError) || !isPrefixQuotaMessage(error.message))
    return error;
  const { code, reason, message } = error;
  const quotas = quotasNamedIn(message, tasks.replica.administration.quotas);
  // The quota can have been removed since, or not have reached this group yet.
  const ranges = quotas.length === 0 ? [everyKey] : quotas.map(({ prefix }) => withPrefix(prefix));
  if (ranges.every((range) => user.read.covers(range))) return error;
  return new CallError({ code, reason, message: withoutUse(message) });
}
