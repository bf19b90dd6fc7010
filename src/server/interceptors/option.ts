import type { ServerInterceptor } from '@grpc/grpc-js';
import type { InjectFault, MethodHandler } from '../../grpc-server/call.js';
import type { ServerPools } from '../../grpc-server/server.js';
import { memoryLimitBytes, usableHeapBytes } from '../../nodejs/memory.js';
import type { KeepAlive } from '../../rpc/keep-alive.js';
import { Server } from '../../rpc/server.js';
import { MemoryPlan } from '../../runtime/memory-plan.js';
import type { Given } from '../../bootstrap/members.js';

/** Options that apply to the calls that a server receives. */
export interface IncomingCallOptions {
  /**
   * Interceptors of grpc-js for all incoming calls, also those of peers. They make calls slower, and turn the live page off, whose
   * requests they would not see.
   */
  readonly serverInterceptors?: readonly ServerInterceptor[];
  /** For tests: loses or delays incoming calls. */
  readonly injectFault?: InjectFault;
}

type Guard = (path: string, handler: MethodHandler) => MethodHandler;

export const hasInterceptors = ({ serverInterceptors = [] }: Given<IncomingCallOptions>): boolean =>
  serverInterceptors.length > 0;

/** A server that clients do not use has its own sizes, because peers must not be slowed down or evicted. */
type Callers = 'clients' | 'peers';

function poolsFor(callers: Callers): ServerPools {
  const plan = new MemoryPlan(usableHeapBytes(), memoryLimitBytes());
  const isForPeers = callers === 'peers';
  return {
    maxTotalCallBytes: plan.bytesFor(isForPeers ? 'peerServer' : 'openCalls'),
    maxTotalRequestBytes: plan.bytesFor(isForPeers ? 'peerServer' : 'incompleteRequests'),
    maxBacklogBytes: plan.bytesFor(isForPeers ? 'peerServer' : 'unreadResponses'),
  };
}

/** Returns a function that creates servers. Loads the adapter for interceptors, and the code of all messages, only if it is needed. */
export async function serverFactory(
  options: Given<IncomingCallOptions>,
): Promise<(guard?: Guard, callers?: Callers, keepAlive?: KeepAlive) => Server> {
  const { injectFault, serverInterceptors = [] } = options;
  if (!hasInterceptors(options))
    return (guard, callers = 'peers', keepAlive) =>
      new Server(injectFault, guard, { ...poolsFor(callers), ...keepAlive });
  const { intercepted } = await import('./handler.js');
  return (guard, callers = 'peers', keepAlive) =>
    new Server(
      injectFault,
      (path, handler) => intercepted(path, guard?.(path, handler) ?? handler, serverInterceptors),
      { ...poolsFor(callers), ...keepAlive },
    );
}
