import { CallError } from '../../rpc/call-error.js';
import { describePrefix } from '../../state/quotas/table.js';

/** A request that has waited for so long is late. Clerks try another replica after a second. */
export const lateMs = 750;

export const cancelled = new CallError({
  code: 'UNAVAILABLE',
  reason: 'NOT_PROPOSED',
  message: 'not executed: the request was cancelled while queued',
});

const rateText = 'write rate exceeded';

export const rateExceeded = (prefix: string): CallError =>
  new CallError({
    code: 'RESOURCE_EXHAUSTED',
    reason: 'QUEUE_FULL',
    message: `${rateText} for ${describePrefix(prefix)}; this attempt was not executed`,
    retryAfterMs: lateMs,
    heldPrefix: prefix,
  });

/** It reads the text, because the error can come from another group, and released clients know no reason for it. */
export const isRateExceeded = ({ message }: CallError): boolean => message.startsWith(rateText);

/** Created once, because many calls get it when there is no time to spare. */
export const tooBusy = new CallError({
  code: 'RESOURCE_EXHAUSTED',
  reason: 'QUEUE_FULL',
  message: 'not executed: too many requests are queued at this replica; retry later',
  retryAfterMs: lateMs,
});
