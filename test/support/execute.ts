import { PutRequest } from '../../gen/synod/kv/v1/kv.js';
import { Health } from '../../src/api/admin/health.js';
import { callOf, noMessage, type CalledReplica } from '../../src/api/call/call.js';
import { taskRunner } from '../../src/api/call/pipeline.js';
import { execute as executeAs, keyValueMethods, keyValueService } from '../../src/api/kv/methods.js';
import type { OperationObserver } from '../../src/api/kv/pipeline.js';
import { realClock } from '../../src/nodejs/clock.js';
import { RequestQueue } from '../../src/replica/queue/request-queue.js';
import type { Frontend, Proposal } from '../../src/replica/requests/proposal.js';
import { clusterKey, metadataOf } from '../../src/rpc/metadata.js';
import type { Server } from '../../src/rpc/server.js';
import type { CancelSignal } from '../../src/runtime/cancellation.js';
import { mount } from '../../src/server/services/mount.js';
import { initialAdministration } from '../../src/state/administration.js';
import { defaultRequestLimits } from '../../src/state/limits.js';
import type { Request, Result, WriteOperation } from '../../src/state/operation.js';
import { ReadView } from '../../src/state/reads/read-view.js';

/** Executes a request of KVService at a replica, as a client with all rights. */
export function execute(
  replica: CalledReplica,
  request: Request,
  signal: CancelSignal = new AbortController().signal,
  clusterId?: string,
): Promise<Result> {
  const context = { metadata: metadataOf({ [clusterKey]: clusterId }), connection: signal, signal };
  return executeAs(
    taskRunner(replica),
    request,
    callOf({ path: '', permission: 'keys' }, undefined, context, noMessage, false),
  );
}

const unexpected = (): never => {
  throw new Error('KVService does not use the versioned store');
};

function requestOf(proposal: Proposal): Request {
  if (proposal.kind === 'open-session' || proposal.kind === 'close-session') return proposal;
  if (proposal.kind !== 'write') return unexpected();
  const { key, value } = PutRequest.decode(proposal.write.fields);
  const kind = proposal.write.kind as WriteOperation['kind'];
  return { kind: 'operation', operation: { kind, key, value }, session: proposal.session };
}

/** Serves KVService with a function in place of a replica. */
export function serveFakeStore(
  server: Server,
  respond: (request: Request) => Promise<Result>,
  observer?: OperationObserver,
): void {
  const frontend: Frontend = {
    propose: (proposal) => respond(requestOf(proposal)),
    get: (operation) => respond({ kind: 'operation', operation, session: undefined }),
    read: unexpected,
  };
  const replica = {
    frontend,
    queue: new RequestQueue({ clock: realClock }),
    view: () => new ReadView(undefined, realClock),
    leaderAddress: undefined,
    membersHash: 0,
    administration: initialAdministration,
    voting: undefined,
    requestLimits: defaultRequestLimits,
  };
  // Without it, a clerk identifies the server by a Get, which tests would count.
  const health = new Health();
  health.setStatus(keyValueService, 'SERVING');
  mount(server, [...keyValueMethods(replica, taskRunner(replica), observer), ...health.methods], {
    access: undefined,
  });
}
