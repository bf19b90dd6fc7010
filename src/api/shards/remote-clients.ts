/** All calls to another group share one stream. They name their client, so that clients take turns there as they do here. */

import type { GroupCall } from '../../../gen/synod/group/v1/group.js';
import type { Call } from '../call/call.js';

/** Bounds the table of a receiver. Connections with the same number share their turns. */
const numberCount = 4096;

export class ClientNumbers {
  readonly #numbers = new WeakMap<object, number>();
  #count = 0;

  of({ user, client }: Pick<Call, 'user' | 'client'>): Pick<GroupCall, 'user' | 'client'> {
    const number = this.#numbers.get(client) ?? (this.#count += 1) % numberCount;
    this.#numbers.set(client, number);
    return { user, client: number };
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
