import type { MethodDefinition } from '@grpc/grpc-js';
import { CallError } from '../../rpc/call-error.js';
import type { ClientFlags } from '../client.js';
import { CommandFailure } from '../errors.js';
import { callAnyReplica, refusedByCluster } from '../member/calls.js';
import { refused } from '../shards/calls.js';
import type { Terminal } from '../terminal.js';

/** Calls a method of `UsageService` or `QuotaService`. @throws CommandFailure */
export async function call<Request, Response>(
  method: MethodDefinition<Request, Response>,
  request: NoInfer<Request>,
  flags: ClientFlags,
  terminal: Terminal,
): Promise<Response> {
  const unsupported = refused('this command needs a voting engine, and replicas of this release');
  if (flags.viewService !== undefined) throw unsupported;
  const response = await callAnyReplica(method, request, flags, terminal);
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
