/** All calls to another group share one stream. They name their client, so that clients take turns there as they do here. */

import type { GroupCall } from '../../../gen/synod/group/v1/group.js';
import type { Caller } from '../../replicated-log/authors-wire.js';
import type { Call } from '../call/call.js';
import { callerOf, sharedCaller } from '../call/caller.js';

/** Bounds the table of a receiver. Connections with the same number share their turns. */
const numberCount = 4096;

export class ClientNumbers {
  readonly #numbers = new WeakMap<object, number>();
  #count = 0;

  of(call: Call): Pick<GroupCall, 'user' | 'client' | 'caller'> {
    const { user, client } = call;
    const number = this.#numbers.get(client) ?? (this.#count += 1) % numberCount;
    this.#numbers.set(client, number);
    return { user, client: number, caller: callerOf(call) };
  }
}

const clientsByStream = new WeakMap<object, Map<number, object>>();

/** Returns an object that stands for the connection of a call's client. */
export function remoteClient(stream: object, number: number | undefined): object {
  if (number === undefined) return stream;
  const clients = clientsByStream.get(stream) ?? new Map<number, object>();
  clientsByStream.set(stream, clients);
  const client = clients.get(number % numberCount) ?? { remoteAddress: 'another group' };
  clients.set(number % numberCount, client);
  return client;
}

export const remoteCaller = ({ caller }: GroupCall): Caller | undefined =>
  caller && sharedCaller(caller.user, caller.address);
