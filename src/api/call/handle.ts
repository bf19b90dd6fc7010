import { rangeCost } from '../../replica/queue/cost.js';
import type { Proposal } from '../../replica/requests/proposal.js';
import { CallError } from '../../rpc/call-error.js';
import { isClosed } from '../../state/administration.js';
import type { EncodedStoreOperation, EncodedWrite } from '../../state/codec/encoded-write.js';
import { encodeIssuer } from '../../state/codec/issuer.js';
import type { Session } from '../../state/operation.js';
import { noOwner, ownerField, type Owner } from '../../state/auth/owner.js';
import { StoreRefused, type ReadView } from '../../state/reads/read-view.js';
import { routeAfterBarrier, routeAfterError } from './route.js';
import { frontendFor } from './call.js';
import { callerOf } from './caller.js';
import { closedToClients } from './errors.js';
import { ownerOfCall } from './owner.js';
import { checkAgain, confirmRights } from './permissions.js';
import { onlyKeyOf, type Attempt } from './task.js';

/**
 * The last stage makes one request to the replica, and gives its result to the task. Permissions and ownership can change while that
 * request waits. The log rejects a write then (R23, S4), and a read is checked again in the turn in which its view takes its revision.
 */

export function handle<Response>(attempt: Attempt<Response>): Promise<Response> {
  const { task, call } = attempt;
  const { replica } = attempt.tasks;
  const frontend = frontendFor(call, replica);
  const onError = (error: unknown): Promise<Response> => recover(attempt, error);
  switch (task.kind) {
    case 'change':
      return frontend.propose(proposalOf(attempt, task.write, call.session), call).then((result) => {
        if (result.kind !== 'stored') throw new Error(`an operation returned ${result.kind}`);
        if (typeof result.outcome === 'string') throw new StoreRefused(result.outcome);
        return task.respond(result.outcome, call.signal);
      }, onError);
    case 'read': {
      const key = onlyKeyOf(task);
      const loading = key === undefined ? undefined : replica.view().prefetch(key);
      const read = (): Promise<ReadView> =>
        frontend.read(task.isSerializable, call, attempt.turn === undefined ? 0 : rangeCost);
      return (loading?.then(read) ?? read()).then((view) => {
        checkAgain(attempt);
        view.memory = attempt.memory;
        view.signal = call.signal;
        view.meter = attempt.turn;
        return routeAfterBarrier(attempt, task, view) ?? task.respond(view, view.revision);
      }, onError);
    }
    case 'renew':
      return frontend
        .propose({ kind: 'renew-lease', id: task.id, fence: attempt.fence }, call)
        .then(task.respond, onError);
    case 'text': {
      const { request } = task;
      if (request.kind === 'write')
        return frontend
          .propose(proposalOf(attempt, request.write, request.session), call)
          .then(task.respond, onError);
      if (request.kind === 'get')
        return frontend.get(request, call).then((result) => {
          checkAgain(attempt);
          return task.respond(result);
        }, onError);
      return confirmRights(call, replica, (rights) => {
        call.user = rights.checkAnyWrite().name;
      })
        .then(() => frontend.propose({ ...request, ...ownerField(ownerOfCall(call)) }, call))
        .then(task.respond);
    }
  }
}

function recover<Response>(attempt: Attempt<Response>, error: unknown): Promise<Response> {
  const { tasks, task, call } = attempt;
  const isRead = task.kind === 'read' || (task.kind === 'text' && task.request.kind === 'get');
  // A second attempt would wait for the memory of this one.
  attempt.memory?.release();
  attempt.turn?.end();
  // The read may continue in another group, which relies on this check.
  if (isRead) checkAgain(attempt);
  if (!(error instanceof CallError)) throw error;
  if (error.reason === 'RIGHTS_CHANGED' && !call.signal.aborted) return tasks.run(task, call, attempt.detour);
  return routeAfterError(attempt, error, isRead);
}

/** The encoded issuer of each user's last write. */
const issuers = new WeakMap<
  object,
  { readonly fence: number; readonly owner: Owner; readonly bytes: Uint8Array }
>();

function proposalOf<Response>(
  { tasks, task, call, fence, user }: Attempt<Response>,
  write: EncodedWrite | EncodedStoreOperation,
  session: Session | undefined,
): Proposal {
  // Even the client that runs the import may only read.
  const { administration } = tasks.replica;
  if (isClosed(administration)) throw closedToClients(administration);
  const { requestId } = call;
  const caller = callerOf(call);
  const operation = task.kind === 'change' ? task.operation : undefined;
  const name = user?.stored?.name ?? '';
  const isRecorded = session !== undefined || requestId !== undefined;
  // The state of primary-backup records no owners.
  const owner = isRecorded && tasks.replica.voting !== undefined ? ownerOfCall(call) : noOwner;
  if (fence === 0 && name === '' && owner === noOwner)
    return { kind: 'write', write, session, requestId, operation, caller };
  let issuer = issuers.get(user ?? tasks);
  if (issuer?.fence !== fence || issuer.owner !== owner) {
    issuer = { fence, owner, bytes: encodeIssuer({ fence, user: name, owner }) };
    issuers.set(user ?? tasks, issuer);
  }
  return { kind: 'write', write: { ...write, issuer: issuer.bytes }, session, requestId, operation, caller };
}
