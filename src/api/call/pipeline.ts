import type { MessageInParts } from '../../grpc-server/call.js';
import { responseLost } from '../../replica/requests/call-errors.js';
import { hasStart } from '../../state/sessions/request-name.js';
import { toCallError, FinalError } from '../../rpc/call-error.js';
import { MalformedRequest } from '../../rpc/decoding.js';
import type { SendReply, StreamHandler } from '../../rpc/handlers.js';
import type { AccessControl } from '../access/access-control.js';
import type { Handler, Method } from './method.js';
import { route, routeCall } from './route.js';
import { noteRefusal } from './trail-events.js';
import { countTraffic } from './count-traffic.js';
import { countLongRequests, takeListTurns } from './admission.js';
import { checkAvailability } from './availability.js';
import { callOf, noMessage, requestNameIn, type CalledReplica } from './call.js';
import { requireOpen } from './closed.js';
import {
  encodeReply,
  type EncodeStreamed,
  type MethodContext,
  type Reply,
  type StreamContext,
  type Traits,
} from './context.js';
import { decode } from './decode.js';
import { ReadsCompacted } from './errors.js';
import { handle } from './handle.js';
import { identify } from './identify.js';
import { checkMemory } from './memory.js';
import { checkPermissions } from './permissions.js';
import { requireLeader } from './require-leader.js';
import type { OtherGroups, TaskRunner, TaskStep } from './task.js';

/**
 * Lists the stages between a transport and the replica. A call passes the first list once, and reaches the handler of its method. Each
 * task of that handler passes the second list: a Put has one task, and a stream has one for each of its requests.
 *
 * A stage is given the next one at the start, and returns that one itself if it has nothing to do for a method. It calls the next one
 * in the same turn unless it must wait, so a call usually has no promise before the replica returns one. The order of the stages is
 * the precedence of their errors, and nothing may leave this replica before its permissions are checked.
 */

function stagesOfCall(method: Method, access: AccessControl | undefined): Handler<Buffer> {
  const afterIdentity = requireLeader(method, decode(method, routeCall(method, method.handler)));
  return requireOpen(method, identify(method, access, afterIdentity));
}

const stagesOfTask: TaskStep = checkAvailability(
  countLongRequests(checkPermissions(countTraffic(takeListTurns(checkMemory(route(handle)))))),
);

export function taskRunner(replica: CalledReplica, groups?: OtherGroups): TaskRunner {
  const tasks: TaskRunner = {
    replica,
    groups,
    traffic: new Set(),
    run(task, call, detour) {
      try {
        return stagesOfTask({
          tasks,
          task,
          call,
          detour,
          fence: 0,
          user: undefined,
          keysOfLease: undefined,
          memory: undefined,
          turn: undefined,
        });
      } catch (error) {
        return Promise.reject(error instanceof Error ? error : toCallError(error));
      }
    },
  };
  return tasks;
}

/** A method behind its stages, from the bytes of its requests to those of its responses. */
export type Endpoint = Traits & { readonly path: string } & (
    | {
        readonly kind: 'unary';
        readonly handle: (
          request: Buffer,
          context: MethodContext,
          respond: (reply: Reply) => void,
          fail: (error: unknown) => void,
        ) => void;
      }
    | {
        readonly kind: 'response-stream';
        readonly handle: (request: Buffer, context: MethodContext) => AsyncIterable<Uint8Array>;
      }
    | {
        readonly kind: 'duplex';
        readonly open: (send: SendReply<EncodeStreamed>, context: StreamContext) => StreamHandler<Buffer>;
      }
  );

/** @param access undefined if every client may call the method */
export function endpointOf(method: Method, access: AccessControl | undefined): Endpoint {
  const first = stagesOfCall(method, access);
  const translated = (error: unknown, context: MethodContext): unknown => {
    noteRefusal({ ...context, method, access }, error);
    if (error instanceof FinalError || error instanceof MalformedRequest) return error;
    // Such a client would retry an unknown outcome until its deadline.
    if (error instanceof ReadsCompacted && hasStart(requestNameIn(context.metadata))) return responseLost();
    return method.toError?.(error) ?? error;
  };
  const translating = <Value>(context: MethodContext, run: () => Value): Value => {
    try {
      return run();
    } catch (error) {
      throw translated(error, context);
    }
  };
  switch (first.kind) {
    case 'unary':
      return {
        ...method,
        kind: first.kind,
        handle(request, context, respond, fail) {
          const onError = (error: unknown): void => fail(translated(error, context));
          try {
            first.handle(request, callOf(method, access, context, request, false)).then(respond, onError);
          } catch (error) {
            onError(error);
          }
        },
      };
    case 'response-stream':
      return {
        ...method,
        kind: first.kind,
        async *handle(request, context) {
          try {
            yield* first.handle(request, callOf(method, access, context, request, true));
          } catch (error) {
            throw translated(error, context);
          }
        },
      };
    case 'duplex':
      return {
        ...method,
        kind: first.kind,
        open(send, context) {
          const end = (error?: unknown): void => context.end(translated(error, context));
          const call = { ...context, ...callOf(method, access, context, noMessage, true), end };
          const receiver = translating(context, () => first.open(send, call));
          return {
            ...receiver,
            onMessage: (message) => translating(context, () => receiver.onMessage(message)),
          };
        },
      };
  }
}

/** Calls a unary method without a transport. @throws CallError */
export const replyOfUnary = (
  endpoint: Extract<Endpoint, { readonly kind: 'unary' }>,
  request: Buffer,
  context: MethodContext,
): Promise<Reply> => new Promise((resolve, reject) => endpoint.handle(request, context, resolve, reject));

/** As `replyOfUnary`, and encodes the response. */
export const callUnary = (...call: Parameters<typeof replyOfUnary>): Promise<Uint8Array | MessageInParts> =>
  replyOfUnary(...call).then(encodeReply);
