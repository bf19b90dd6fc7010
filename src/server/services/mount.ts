import type { AccessControl } from '../../api/access/access-control.js';
import {
  encodeReply,
  expectedBytesOf,
  type EncodeStreamed,
  type MethodContext,
} from '../../api/call/context.js';
import type { Method } from '../../api/call/method.js';
import { MethodTable } from '../../api/table.js';
import {
  mountReplyStream,
  mountStream,
  mountUnary,
  type CallContext,
  type HandlerHooks,
  type Streamed,
} from '../../rpc/handlers.js';
import type { Server } from '../../rpc/server.js';

export interface MountOptions extends Omit<HandlerHooks, 'receiveLimitBytes' | 'toEncodingError'> {
  /** Undefined if every client may call every method. */
  readonly access: AccessControl | undefined;
  /** Returns `MethodContext.intercept` for a call. */
  readonly interceptFor?: ((call: CallContext['call']) => MethodContext['intercept']) | undefined;
  /** Serves as `MethodContext.beginWait` of each call. */
  readonly beginWait?: (call: CallContext['call']) => () => void;
}

const encoded = (encode: EncodeStreamed): Streamed => encode();

/** Serves methods over gRPC, and returns their table. */
export function mount(server: Server, methods: readonly Method[], options: MountOptions): MethodTable {
  const { access, interceptFor, beginWait, leader, ...reports } = options;
  const contextOf = ({ call, signal }: CallContext): MethodContext => ({
    metadata: call.metadata,
    connection: call.socket,
    signal,
    inflow: call.uploads,
    deadline: call.timeLimit,
    intercept: interceptFor?.(call),
    beginWait: beginWait && (() => beginWait(call)),
  });
  const table = new MethodTable(methods, access);
  for (const method of table.methods) {
    const { path, receiveLimitBytes, namesLeader } = method;
    const hooks = {
      ...reports,
      receiveLimitBytes,
      toEncodingError: method.toError,
      leader: namesLeader === true ? leader : undefined,
    };
    if (method.kind === 'unary')
      mountUnary(
        server,
        path,
        encodeReply,
        (request, call, respond, fail) => method.handle(request, contextOf(call), respond, fail),
        hooks,
        expectedBytesOf,
      );
    else if (method.kind === 'response-stream')
      mountReplyStream(
        server,
        path,
        (bytes: Uint8Array) => bytes,
        (request, call) => method.handle(request, contextOf(call)),
        hooks,
      );
    else
      mountStream<EncodeStreamed>(
        server,
        path,
        encoded,
        (send, call) => method.open(send, { ...contextOf(call), end: call.end, flow: call.flow }),
        hooks,
      );
  }
  return table;
}
