import type { MethodDefinition } from '@grpc/grpc-js';
import { isUtf8 } from 'node:buffer';
import { ShardServiceService as service, type QueryResponse } from '../../../gen/synod/shard/v1/shard.js';
import { CallError } from '../../rpc/call-error.js';
import { printable } from '../../runtime/printable.js';
import type { ClientFlags } from '../client.js';
import { CommandFailure } from '../errors.js';
import { refusedByCluster, requireResponse } from '../member/calls.js';
import type { Terminal } from '../terminal.js';

export const pollMs = 100;

export const refused = (message: string): CommandFailure => new CommandFailure({ kind: 'refused', message });

export const keyText = (key: Buffer): string =>
  isUtf8(key) ? printable(JSON.stringify(key.toString())) : `0x${key.toString('hex')}`;

/** A key in JSON. */
export const keyFields = (key: Buffer): object => ({
  key: key.toString(),
  ...(!isUtf8(key) && { keyBase64: key.toString('base64') }),
});

const withoutShards = (): CommandFailure =>
  refused('this cluster has no shards: they need a voting engine, and replicas of this release');

/** All methods of `ShardService` are safe to retry. @throws CommandFailure */
export async function call<Request, Response>(
  method: MethodDefinition<Request, Response>,
  request: NoInfer<Request>,
  flags: ClientFlags,
  terminal: Terminal,
): Promise<Response> {
  if (flags.viewService !== undefined) throw withoutShards();
  const response = await requireResponse(method, request, flags, terminal, {
    isRetried: true,
    source: 'group 1 through ',
  });
  if (response instanceof CallError)
    throw response.code === 'UNIMPLEMENTED' ? withoutShards() : refusedByCluster(response);
  return response;
}

export const queryMap = (flags: ClientFlags, terminal: Terminal): Promise<QueryResponse> =>
  call(service.query, {}, flags, terminal);
