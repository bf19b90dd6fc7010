/**
 * A replica checks the rights for the calls that it passes on to another group. If its state is behind, or group 1 has not reached its
 * group yet, it takes Auth for disabled and checks nothing. It marks its calls then, and the receiver treats them as those of a client
 * without credentials (R23). A refusal makes the sender retry, because its client may well have credentials.
 */
import type { ServiceBackend } from '../../replica/service-backend.js';
import { CallError } from '../../rpc/call-error.js';
import { needsCredentials } from '../../state/auth/auth.js';
import type { MethodContext } from '../call/context.js';
import { replyOfUnary } from '../call/pipeline.js';
import { notSent } from './group-stream.js';
import type { ExecuteQuery, Query } from './queries.js';

const refusal = (): CallError => notSent('the other group has enabled authentication');

/** The certificate of the real connection is that of a replica, and must not name a user. */
const noConnection = {};

/** Executes such a call of a unary method that checks its clients. */
export const callAnonymously: typeof replyOfUnary = (endpoint, request, context) =>
  replyOfUnary(endpoint, request, { ...context, connection: noConnection }).catch((error: unknown) => {
    throw error instanceof CallError && error.reason === 'INVALID_CREDENTIALS' ? refusal() : error;
  });

/** Executes a query for such a call. Only some kinds are made for clients and touch their data. */
export async function executeAnonymously(
  replica: Pick<ServiceBackend, 'view' | 'frontend'>,
  execute: ExecuteQuery,
  query: Query,
  context: MethodContext,
): ReturnType<ExecuteQuery> {
  if (!['span', 'renewal', 'space', 'traffic', 'quotas', 'trailChanges'].includes(query.$case))
    return execute(query, context.signal);
  const check = (): void => {
    if (needsCredentials(replica.view().administration.auth)) throw refusal();
  };
  if (query.$case === 'renewal') await replica.frontend.read(false, context);
  check();
  const response = await execute(query, context.signal);
  check();
  return response;
}
