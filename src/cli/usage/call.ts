import type { MethodDefinition } from '@grpc/grpc-js';
import { realClock } from '../../nodejs/clock.js';
import { CallError } from '../../rpc/call-error.js';
import type { ClientFlags } from '../client.js';
import { CommandFailure } from '../errors.js';
import { callAnyReplica, refusedByCluster } from '../member/calls.js';
import { pollMs, refused } from '../shards/calls.js';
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
  const endMs = requestId === undefined ? -Infinity : realClock.now() + flags.timeout;
  let response = await callAnyReplica(method, request, flags, terminal, requestId);
  while (response === undefined && realClock.now() < endMs) {
    await realClock.sleep(pollMs);
    response = await callAnyReplica(method, request, flags, terminal, requestId);
  }
  if (response instanceof CallError) {
    // A replica that has the method but not its state version names the remedy itself.
    const isUnknown = response.code === 'UNIMPLEMENTED' && !response.message.includes('--hold-state-version');
    throw isUnknown ? unsupported : refusedByCluster(response);
  }
  if (response !== undefined) return response;
  throw new CommandFailure({
    kind: 'timed-out',
    message: `no response from ${flags.endpoints.join(', ')}; see \`synod status\``,
  });
}
