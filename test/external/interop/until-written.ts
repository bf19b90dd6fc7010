import { Clerk } from '../../../src/index.js';
import { hangLimitMs } from '../../support/run-settings.js';
import { until } from '../../support/until.js';

/** Waits until all keys exist, which shows that the clients that write them have begun. */
async function untilWritten(endpoints: readonly string[], keys: readonly string[]): Promise<void> {
  const clerk = new Clerk({ endpoints, timeoutMs: hangLimitMs });
  try {
    for (const key of keys) await until(`${key} is written`, hangLimitMs, () => clerk.find(key));
  } finally {
    await clerk.close();
  }
}

/** Waits until the clients have written these keys. Rejects if they end first, because a fault would then hit no call. */
export async function untilAtWork(
  clients: Promise<unknown>,
  endpoints: readonly string[],
  keys: readonly string[],
): Promise<void> {
  const haveEnded = await Promise.race([
    clients.then(() => true),
    untilWritten(endpoints, keys).then(() => false),
  ]);
  if (haveEnded) throw new Error('the clients have ended before the fault');
}
