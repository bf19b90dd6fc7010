import type { MethodDefinition } from '@grpc/grpc-js';
import { CallError } from '../../rpc/call-error.js';
import type { ClientFlags } from '../client.js';
import { refusedByCluster, requireResponse } from '../member/calls.js';
import { refused } from '../shards/calls.js';
import type { Terminal } from '../terminal.js';

/** Calls a method that only the voting engines have. @throws CommandFailure */
export async function call<Request, Response>(
  method: MethodDefinition<Request, Response>,
  request: NoInfer<Request>,
  flags: ClientFlags,
  terminal: Terminal,
  requestId?: string,
): Promise<Response> {
  const unsupported = refused('this command needs a voting engine, and replicas of this release');
  if (flags.viewService !== undefined) throw unsupported;
  // A replica does not wait for a leader if the call has a request id, so such a call is retried here.
  const isRetried = requestId !== undefined;
  const response = await requireResponse(method, request, flags, terminal, { requestId, isRetried });
  if (response instanceof CallError) {
    // A replica that has the method but not its state version names the remedy itself.
    const isUnknown = response.code === 'UNIMPLEMENTED' && !response.message.includes('finish-upgrade');
    throw isUnknown ? unsupported : refusedByCluster(response);
  }
  return response;
}
