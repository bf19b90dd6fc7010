import type { ServerInterceptor } from '@grpc/grpc-js';
import type { InjectFault, MethodHandler } from '../../grpc-server/call.js';
import { usableHeapBytes } from '../../nodejs/memory.js';
import { defaultPoolBytes, Server } from '../../rpc/server.js';
import type { Given } from '../members.js';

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

/** Returns a function that creates servers. Loads the adapter for interceptors, and the code of all messages, only if it is needed. */
export async function serverFactory(options: Given<IncomingCallOptions>): Promise<(guard?: Guard) => Server> {
  const { injectFault, serverInterceptors = [] } = options;
  const poolBytes = Math.min(defaultPoolBytes, usableHeapBytes() / 4);
  if (!hasInterceptors(options)) return (guard) => new Server(injectFault, guard, poolBytes);
  const { intercepted } = await import('./handler.js');
  return (guard) =>
    new Server(
      injectFault,
      (path, handler) => intercepted(path, guard?.(path, handler) ?? handler, serverInterceptors),
      poolBytes,
    );
}
