import { randomBytes } from 'node:crypto';
import { setTimeout as sleep } from 'node:timers/promises';
import type { Clerk } from '../../src/index.js';

/** Puts to each prefix at a fixed rate while `during` runs, and returns the latencies. A failed put ends the program. */
export async function paced(
  clerk: Clerk,
  used: readonly string[],
  perSecond: number,
  during: Promise<unknown>,
): Promise<number[]> {
  const [startMs, value, ended] = [performance.now(), 'v'.repeat(256), new AbortController()];
  const puts: Promise<number>[] = [];
  void Promise.allSettled([during]).then(() => ended.abort());
  for (let count = 0; !ended.signal.aborted;) {
    await sleep(10);
    const nowMs = performance.now();
    for (; count < ((nowMs - startMs) * perSecond) / 1000; count += 1)
      for (const prefix of used)
        puts.push(clerk.put(`${prefix}${count % 1000}`, value).then(() => performance.now() - nowMs));
  }
  return Promise.all(puts);
}

/** Puts with 64 calls in flight for each prefix, and returns their number. */
export async function saturated(
  clerk: Clerk,
  used: readonly string[],
  keyOf: (count: number) => string | undefined,
): Promise<number> {
  const value = randomBytes(2048).toString('hex');
  let count = 0;
  const put = async (prefix: string): Promise<void> => {
    for (let key = keyOf(count); key !== undefined; key = keyOf(count)) {
      count += 1;
      await clerk.put(prefix + key, value);
    }
  };
  await Promise.all(used.flatMap((prefix) => Array.from({ length: 64 }, () => put(prefix))));
  return count;
}
