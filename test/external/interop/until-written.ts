import { Clerk } from '../../../src/index.js';
import { hangLimitMs } from '../../support/run-settings.js';
import { until } from '../../support/until.js';

/** Waits until all keys exist, which shows that the clients that write them have begun. */
export async function untilWritten(endpoints: readonly string[], keys: readonly string[]): Promise<void> {
  const clerk = new Clerk({ endpoints, timeoutMs: hangLimitMs });
  try {
    for (const key of keys) await until(`${key} is written`, hangLimitMs, () => clerk.find(key));
  } finally {
    await clerk.close();
  }
}
