import type { MethodDefinition } from '@grpc/grpc-js';
import { isUtf8 } from 'node:buffer';
import {
  ShardServiceService as service,
  type QueryResponse,
  type Shard,
} from '../../../gen/synod/shard/v1/shard.js';
import { realClock } from '../../nodejs/clock.js';
import { CallError } from '../../rpc/call-error.js';
import { printable } from '../../runtime/printable.js';
import type { ClientFlags } from '../client.js';
import { CommandFailure } from '../errors.js';
import { counted } from '../format.js';
import { callAnyReplica, refusedByCluster } from '../member/calls.js';
import type { Terminal } from '../terminal.js';

export interface WaitFlags extends ClientFlags {
  readonly wait?: boolean;
}

const pollMs = 100;

export const refused = (message: string): CommandFailure => new CommandFailure({ kind: 'refused', message });

export const keyText = (key: Buffer): string =>
  isUtf8(key) ? printable(JSON.stringify(key.toString())) : `0x${key.toString('hex')}`;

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
  const endMs = realClock.now() + flags.timeout;
  do {
    const response = await callAnyReplica(method, request, flags, terminal);
    if (response instanceof CallError)
      throw response.code === 'UNIMPLEMENTED' ? withoutShards() : refusedByCluster(response);
    if (response !== undefined) return response;
    await realClock.sleep(pollMs);
  } while (realClock.now() < endMs);
  throw new CommandFailure({
    kind: 'timed-out',
    message: `no response from group 1 through ${flags.endpoints.join(', ')}; see \`synod status\``,
  });
}

export const queryMap = (flags: ClientFlags, terminal: Terminal): Promise<QueryResponse> =>
  call(service.query, {}, flags, terminal);

/**
 * Waits until some shards are at rest, and returns them. With `--no-wait`, it returns none.
 * @throws CommandFailure
 */
export async function atRest(
  isMeant: (shard: Shard) => boolean,
  flags: WaitFlags,
  terminal: Terminal,
): Promise<Shard[]> {
  while (flags.wait !== false) {
    const shards = (await queryMap(flags, terminal)).shards.filter(isMeant);
    const { length } = shards.filter(({ group, target, isMoving }) => isMoving || group !== target);
    terminal.progress(
      length === 0 ? '' : `${counted(length, 'shard')} to move; Ctrl-C does not stop the moves`,
    );
    if (length === 0) return shards;
    await realClock.sleep(pollMs);
  }
  return [];
}

export const stayText = ({ start, group, problem }: Shard): string =>
  `the shard at ${keyText(start)} stays in group ${group}: ${printable(problem) || 'another command has placed it there'}`;

/** Waits for the moves that spread the shards, and reports those that were given up. @throws CommandFailure */
export async function untilSpread(flags: WaitFlags, terminal: Terminal): Promise<void> {
  for (const shard of await atRest(() => true, flags, terminal))
    if (shard.problem !== '') terminal.note(stayText(shard));
}
