import type { MethodDefinition } from '@grpc/grpc-js';
import { KVServiceService as definition, type PutRequest } from '../../../gen/synod/kv/v1/kv.js';
import { clientId, type Request, type Result, type WriteOperation } from '../../state/operation.js';
import {
  encodeGetResponse,
  readGetRequest,
  readWriteRequest,
  sessionFromWire,
  type KeyValueRequest,
  type WriteRequest,
} from '../../state/codec/wire.js';
import { parseField } from '../../rpc/decoding.js';
import { serveUnary, type CallContext } from '../../rpc/handlers.js';
import type { Server } from '../../rpc/server.js';
import { executeOnce, type ExecuteFor } from './execute.js';
import { servePipeline, type PipelineHooks } from './pipeline.js';

export const keyValueService = 'synod.kv.v1.KVService';

const unexpected = (result: Result): never => {
  throw new Error(`the request was answered with ${result.kind}`);
};

const noBytes = Buffer.alloc(0);

/** Serves `synod.kv.v1.KVService`. */
export function serveKeyValue(
  server: Server,
  executeFor: ExecuteFor<KeyValueRequest>,
  hooks: PipelineHooks,
  membersHash: () => number = () => 0,
): void {
  const executeCall = executeOnce(executeFor);
  const execute = (request: KeyValueRequest, context: CallContext) => executeCall(context)(request);
  /** Serves Put, Append or PutHash, whose requests have the same fields. */
  const serveWrite = <Reply>(
    kind: WriteOperation['kind'],
    method: MethodDefinition<PutRequest, Reply>,
    replyTo: (result: Result) => Reply,
  ) =>
    serveUnary(
      server,
      method,
      async (request: PutRequest | WriteRequest, context) =>
        replyTo(await execute('write' in request ? request : writeOf(kind, request), context)),
      hooks,
      (message) => readWriteRequest(kind, message),
    );

  serveUnary(
    server,
    { ...definition.get, responseSerialize: encodeGetResponse },
    async ({ key }, context) => {
      const result = await execute(
        { kind: 'operation', operation: { kind: 'get', key }, session: undefined },
        context,
      );
      return result.kind === 'get' ? result : unexpected(result);
    },
    hooks,
    readGetRequest,
  );
  serveWrite('put', { ...definition.put, responseSerialize: () => noBytes }, () => ({}));
  serveWrite('append', { ...definition.append, responseSerialize: () => noBytes }, () => ({}));
  serveWrite('put-hash', definition.putHash, (result) =>
    result.kind === 'put-hash' ? { previousValue: result.previousValue } : unexpected(result),
  );
  serveUnary(
    server,
    definition.openSession,
    async (_request, context) => {
      const result = await execute({ kind: 'open-session' }, context);
      return result.kind === 'session-opened' ? { clientId: result.clientId } : unexpected(result);
    },
    hooks,
  );
  serveUnary(
    server,
    definition.closeSession,
    async (request, context) => {
      const id = parseField(() => clientId(request.clientId));
      await execute({ kind: 'close-session', clientId: id }, context);
      return {};
    },
    hooks,
  );
  servePipeline(server, executeFor, hooks, membersHash);
}

const writeOf = (kind: WriteOperation['kind'], { key, value, session }: PutRequest): Request => ({
  kind: 'operation',
  operation: { kind, key, value },
  session: parseField(() => sessionFromWire(session)),
});
