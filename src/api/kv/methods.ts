import { KVServiceService as definition, type PutRequest } from '../../../gen/synod/kv/v1/kv.js';
import { invalidArgument } from '../../replica/requests/call-errors.js';
import type { ServiceBackend } from '../../replica/service-backend.js';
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
import { copiedValueLimitBytes } from '../../state/limits.js';
import { clientId, type Request, type Result, type WriteOperation } from '../../state/operation.js';
import type { ResultFrame } from '../../state/codec/pipeline-frame.js';
import { operationProblem } from '../../state/validate.js';
import type { Call } from '../call/call.js';
import type { Encode, Reply, Traits } from '../call/context.js';
import { textTask, type TaskRunner } from '../call/task.js';
import { duplex, encodedUnary, unary, type Method } from '../call/method.js';
import { SharedDeadline } from './deadlines.js';
import { describe } from './describe.js';
import { pipelineMethod } from './pipeline-wire.js';
import { PipelineServer, releaseResult, type HeldResult, type OperationObserver } from './pipeline.js';
import { contentsOf, heapBytesOf, holdFrame, isLongFrame, toKeyValueError } from './waiting-results.js';

export const keyValueService = 'synod.kv.v1.KVService';

const traits: Traits = { permission: 'keys', namesLeader: true, toError: toKeyValueError };

const unexpected = (result: Result): never => {
  throw new Error(`the request returned ${result.kind}`);
};

const noBytes = Buffer.alloc(0);

function encodeValue(result: Result): Uint8Array {
  if (result.kind !== 'get' && result.kind !== 'put-hash') return unexpected(result);
  const encoded =
    result.kind === 'get' ? encodeGetResponse(result) : definition.putHash.responseSerialize(result);
  releaseResult(result);
  return encoded;
}

const valueEncoder =
  (result: Result): Encode =>
  () =>
    encodeValue(result);

/** A long value is encoded when its client can take it. */
function valueReply(tasks: TaskRunner, result: HeldResult, { signal }: Call): Reply {
  const encode = valueEncoder(result);
  if (heapBytesOf(result) <= copiedValueLimitBytes) return encode;
  const contents = { ...contentsOf([result]), isRepeatable: result.kind === 'get' };
  return tasks.replica.view().waitingResponses?.later(encode, contents, signal) ?? encode;
}

function encodeFrame(sent: ResultFrame | (() => ResultFrame)): Uint8Array {
  const frame = typeof sent === 'function' ? sent() : sent;
  const encoded = pipelineMethod.responseSerialize(frame);
  for (const { outcome } of frame.results) releaseResult(outcome);
  return encoded;
}

/** Executes a request of `KVService`, which arrives in a unary call or in a Pipeline frame. Rejects with `CallError`. */
export function execute(tasks: TaskRunner, request: KeyValueRequest, call: Call): Promise<Result> {
  const detour = tasks.groups?.detours.text;
  if (request.kind !== 'operation') return tasks.run(textTask(request), call, detour);
  const { operation, session } = request;
  if (operation.kind === 'get') return tasks.run(textTask(operation), call, detour);
  const problem = operationProblem(operation);
  if (problem !== undefined) return Promise.reject(invalidArgument('BAD_REQUEST', problem));
  return tasks.run(textTask({ kind: 'write', write: encodeWrite(operation), session }), call, detour);
}

const writeOf = (kind: WriteOperation['kind'], { key, value, session }: PutRequest): Request => ({
  kind: 'operation',
  operation: { kind, key, value },
  session: parseField(() => sessionFromWire(session)),
});

/** The methods of `synod.kv.v1.KVService`. */
export function keyValueMethods(
  replica: Pick<ServiceBackend, 'leaderAddress' | 'membersHash' | 'queue'>,
  tasks: TaskRunner,
  observer?: OperationObserver,
): Method[] {
  /** Put, Append and PutHash have requests with the same fields. */
  const write = (
    kind: WriteOperation['kind'],
    {
      path,
      requestDeserialize,
    }: { readonly path: string; readonly requestDeserialize: (bytes: Buffer) => PutRequest },
  ): Method =>
    encodedUnary(
      { path, requestDeserialize, readKnown: (bytes) => readWriteRequest(kind, bytes) },
      traits,
      async (request: PutRequest | WriteRequest, call) => {
        const result = await execute(tasks, 'write' in request ? request : writeOf(kind, request), call);
        return kind === 'put-hash' ? valueReply(tasks, result, call) : noBytes;
      },
    );
  return [
    encodedUnary({ ...definition.get, readKnown: readGetRequest }, traits, async ({ key }, call) => {
      const request: Request = { kind: 'operation', operation: { kind: 'get', key }, session: undefined };
      return valueReply(tasks, await execute(tasks, request, call), call);
    }),
    write('put', definition.put),
    write('append', definition.append),
    write('put-hash', definition.putHash),
    unary(definition.openSession, traits, async (_request, call) => {
      const result = await execute(tasks, { kind: 'open-session' }, call);
      return result.kind === 'session-opened' ? { clientId: result.clientId } : unexpected(result);
    }),
    unary(definition.closeSession, traits, async (request, call) => {
      await execute(
        tasks,
        { kind: 'close-session', clientId: parseField(() => clientId(request.clientId)) },
        call,
      );
      return {};
    }),
    unary(definition.describe, { ...traits, permission: 'user' }, (request, call) =>
      describe(tasks, request, call),
    ),
    duplex(
      { ...pipelineMethod, readKnown: readOperationFrame, responseSerialize: encodeFrame },
      traits,
      (send, call) => {
        const onHeld = (prefix: string): void => stream.reportHeld(prefix);
        const paced = { ...call, inflow: call.flow, onHeld };
        let timed: Call = paced;
        const within = (deadline: SharedDeadline): Call => {
          if (timed.deadline !== deadline) timed = { ...paced, signal: deadline.signal, deadline };
          return timed;
        };
        let heldFramesSent = Promise.resolve();
        const sendHeld = (take: () => ResultFrame): void => {
          heldFramesSent = new Promise((resolve) => send(take, resolve));
        };
        const stream = new PipelineServer({
          observer,
          send: (frame) => {
            const pool = isLongFrame(frame) ? tasks.replica.view().waitingResponses : undefined;
            if (pool === undefined) send(frame);
            else sendHeld(holdFrame(frame, pool, call.signal));
          },
          execute: (request, deadline) => execute(tasks, request, deadline ? within(deadline) : paced),
          startDeadline: (timeoutMs) => new SharedDeadline(timeoutMs, call.signal, replica.queue.clock),
          leader: () => replica.leaderAddress,
          members: () => replica.membersHash,
        });
        return {
          onMessage: (frame) => stream.receive(frame),
          // The end of the stream would drop the frames that still wait.
          onHalfClose: () => stream.idle().then(() => heldFramesSent),
        };
      },
    ),
  ];
}
