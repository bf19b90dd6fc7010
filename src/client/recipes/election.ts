/** Finds the holder of a lock, which is the leader of an election: the oldest key below its name. */
import { requestsOf } from './lock.js';
import { Mirror } from '../watches/mirror.js';
import type { CallLimits } from '../calls/retry-loop.js';
import type { StoreClient } from '../store/client.js';
import type { Entry } from '../store/requests.js';

const older = (first: Entry | undefined, entry: Entry): Entry =>
  first === undefined || entry.createRevision < first.createRevision ? entry : first;

/** Returns the entry of the process that has a lock; undefined if none has. @throws ClerkError */
export async function holderOf(
  store: StoreClient,
  name: string,
  limits?: CallLimits,
): Promise<Entry | undefined> {
  let first: Entry | undefined;
  for await (const entry of store.list(requestsOf(name), limits)) first = older(first, entry);
  return first;
}

/** Yields the present holder, and then each other holder or value. @throws ClerkError if the first read fails */
export async function* observeHolder(
  store: StoreClient,
  name: string,
  signal: AbortSignal | undefined,
): AsyncGenerator<Entry | undefined> {
  let requests: Mirror;
  try {
    requests = await Mirror.open(store, requestsOf(name), signal && { signal });
  } catch (error) {
    if (signal?.aborted) return;
    throw error;
  }
  const present = () => [...requests.values()].reduce<Entry | undefined>(older, undefined);
  try {
    const changes = requests.changes(signal && { signal });
    let reported = present();
    yield reported;
    for await (const _change of changes) {
      const holder = present();
      if (holder === reported) continue;
      reported = holder;
      yield holder;
    }
  } finally {
    await requests.close();
  }
}
