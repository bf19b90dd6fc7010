import { KVServiceService as definition, type PutRequest } from '../../../gen/synod/kv/v1/kv.js';
import { invalidArgument } from '../../replica/call-errors.js';
import type { ServiceBackend } from '../../replica/service-backend.js';
import { toCallError } from '../../rpc/call-error.js';
import { parseField } from '../../rpc/decoding.js';
import { encodeWrite } from '../../state/codec/encoded-write.js';
import { readOperationFrame } from '../../state/codec/pipeline-wire.js';
import {
  encodeGetResponse,
  readGetRequest,
  readWriteRequest,
  sessionFromWire,
  type KeyValueRequest,
  type WriteRequest,
} from '../../state/codec/wire.js';
import { clientId, type Request, type Result, type WriteOperation } from '../../state/operation.js';
import { operationProblem } from '../../state/validate.js';
import type { AccessControl } from '../access/access-control.js';
import { Caller, type CalledReplica } from '../caller.js';
import { duplex, unary, type Method, type MethodContext, type Traits } from '../method.js';
import { RoutedOperations } from '../shards/routed-operations.js';
import type { Router } from '../shards/router.js';
import { pipelineMethod } from './pipeline-wire.js';
import { PipelineServer, type OperationObserver } from './pipeline.js';

export const keyValueService = 'synod.kv.v1.KVService';

const traits: Traits = { permission: 'keys', namesLeader: true };

const unexpected = (result: Result): never => {
  throw new Error(`the request returned ${result.kind}`);
};

const noBytes = Buffer.alloc(0);

/** Executes a request of `KVService`, which arrives in a unary call or in a Pipeline frame. Rejects with `CallError`. */
export function execute(caller: Caller, request: KeyValueRequest): Promise<Result> {
  try {
    if (request.kind === 'write') return caller.write(request.write, request.session);
    if (request.kind !== 'operation') return caller.changeSession(request);
    const { operation, session } = request;
    if (operation.kind === 'get') return caller.get(operation);
    const problem = operationProblem(operation);
    if (problem !== undefined) throw invalidArgument('BAD_REQUEST', problem);
    return caller.write(encodeWrite(operation), session);
  } catch (error) {
    return Promise.reject(toCallError(error));
  }
}

const writeOf = (kind: WriteOperation['kind'], { key, value, session }: PutRequest): Request => ({
  kind: 'operation',
  operation: { kind, key, value },
  session: parseField(() => sessionFromWire(session)),
});

/** The methods of `synod.kv.v1.KVService`. */
export function keyValueMethods(
  replica: CalledReplica & Pick<ServiceBackend, 'leaderAddress' | 'membersHash'>,
  access: AccessControl | undefined,
  observer?: OperationObserver,
  router?: Router,
): Method[] {
  const call = (
    request: KeyValueRequest,
    context: MethodContext,
    caller = Caller.of(replica, access, context, 'one'),
  ): Promise<Result> => {
    const result = execute(caller, request);
    return router
      ? result.catch((error: unknown) => new RoutedOperations(router, caller, context).follow(error, request))
      : result;
  };
  /** Put, Append and PutHash have requests with the same fields. */
  const write = (
    kind: WriteOperation['kind'],
    {
      path,
      requestDeserialize,
    }: { readonly path: string; readonly requestDeserialize: (bytes: Buffer) => PutRequest },
    responseSerialize: (result: Result) => Uint8Array,
  ): Method =>
    unary(
      { path, requestDeserialize, readKnown: (bytes) => readWriteRequest(kind, bytes), responseSerialize },
      traits,
      (request: PutRequest | WriteRequest, context) =>
        call('write' in request ? request : writeOf(kind, request), context),
    );
  return [
    unary(
      {
        ...{ ...definition.get, readKnown: readGetRequest },
        responseSerialize: (result: Result) =>
          result.kind === 'get' ? encodeGetResponse(result) : unexpected(result),
      },
      traits,
      ({ key }, context) =>
        call({ kind: 'operation', operation: { kind: 'get', key }, session: undefined }, context),
    ),
    write('put', definition.put, () => noBytes),
    write('append', definition.append, () => noBytes),
    write('put-hash', definition.putHash, (result) =>
      result.kind === 'put-hash' ? definition.putHash.responseSerialize(result) : unexpected(result),
    ),
    unary(definition.openSession, traits, async (_request, context) => {
      const result = await call({ kind: 'open-session' }, context);
      return result.kind === 'session-opened' ? { clientId: result.clientId } : unexpected(result);
    }),
    unary(definition.closeSession, traits, async (request, context) => {
      await call({ kind: 'close-session', clientId: parseField(() => clientId(request.clientId)) }, context);
      return {};
    }),
    duplex({ ...pipelineMethod, readKnown: readOperationFrame }, traits, (send, context) => {
      const caller = Caller.of(replica, access, context, 'many');
      const stream = new PipelineServer({
        ...{ send, observer },
        execute: (request) => call(request, context, caller),
        leader: () => replica.leaderAddress,
        members: () => replica.membersHash,
      });
      return { onMessage: (frame) => stream.receive(frame), onHalfClose: () => stream.idle() };
    }),
  ];
}
