import type { AccessControl } from '../../api/access/access-control.js';
import type { Result } from '../../state/operation.js';
import type { ReceivedRequest } from '../../state/codec/wire.js';
import type { ServiceBackend } from '../../replica/service-backend.js';
import type { CallContext } from '../../rpc/handlers.js';
import { requestedCluster, requestIdKey } from '../../rpc/status.js';

/** Returns the function that executes the requests of one call or stream. It rejects with `CallError`. */
export type ExecuteFor<Request> = (context: CallContext) => (request: Request) => Promise<Result>;

/** Returns the check for the requests of one call or stream, see `AccessControl.checkFor`; undefined if all clients may do anything. */
export type CheckFor = (
  context: Pick<CallContext, 'call'>,
) => ((request: ReceivedRequest) => void) | undefined;

export const checkOn =
  (replica: Pick<ServiceBackend, 'versions'>, access: AccessControl | undefined): CheckFor =>
  ({ call }) =>
    access?.checkFor(call, (lease) => replica.versions?.leases.keys(lease) ?? []);

export const requestIdOf = ({ call }: Pick<CallContext, 'call'>): string | undefined =>
  call.metadata.get(requestIdKey);

/** The kinds of requests that can write. */
const writing: ReadonlySet<ReceivedRequest['kind']> = new Set(['operation', 'write', 'run']);

/** Executes the write of a unary call once, however many copies of the call arrive with its request id. */
export const executeOnce =
  <Request extends ReceivedRequest>(executeFor: ExecuteFor<Request>): ExecuteFor<Request> =>
  (context) => {
    const execute = executeFor(context);
    const requestId = requestIdOf(context);
    if (requestId === undefined) return execute;
    return (request) => execute(writing.has(request.kind) ? { ...request, requestId } : request);
  };

/** Executes the requests that `checkFor` permits to their client. */
export const executeOn =
  (replica: Pick<ServiceBackend, 'execute'>, checkFor: CheckFor): ExecuteFor<ReceivedRequest> =>
  (context) => {
    const { signal, call } = context;
    const clusterId = requestedCluster(call.metadata);
    const check = checkFor(context);
    if (check === undefined) return (request) => replica.execute(request, signal, clusterId, call.socket);
    return async (request) => {
      check(request);
      return replica.execute(request, signal, clusterId, call.socket);
    };
  };
