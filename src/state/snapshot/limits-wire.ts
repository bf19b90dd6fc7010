import type { Limits as Message } from '../../../gen/synod/snapshot/v1/snapshot.js';
import { requestLimitsProblem } from '../limits.js';
import { quotaOrigins, type ClusterLimits } from '../quota.js';
import { InvalidSnapshot } from './format.js';

export const limitsToWire = (limits: ClusterLimits): Message => ({
  ...limits,
  origin: quotaOrigins.indexOf(limits.origin),
  requests: limits.requests,
  alarms: [...limits.alarms],
});

export function limitsFromWire(message: Message): ClusterLimits {
  const origin = quotaOrigins[message.origin];
  if (origin === undefined) throw new InvalidSnapshot(`the origin ${message.origin} of its quota is unknown`);
  const problem = requestLimitsProblem(message.requests);
  if (problem !== undefined) throw new InvalidSnapshot(problem);
  return { ...message, origin };
}
