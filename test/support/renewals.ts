import { realClock } from '../../src/nodejs/clock.js';
import { hangLimitMs } from './run-settings.js';
import { until } from './until.js';

/** No lease of this length expires during a test, and its renewals are more than `hangLimitMs` apart. */
export const longTtlSeconds = 900;

/** Ends the waits of all who renew a lease, and resolves to the lengths of their next waits once they have renewed it. */
export type Renew = () => Promise<number[]>;

/** Lets a test choose when the holders of long leases in this process renew them. */
export async function withRenewals(
  holderCount: number,
  test: (renew: Renew) => Promise<void>,
): Promise<void> {
  const original = { ...realClock };
  const waits: { readonly ms: number; readonly end: () => void }[] = [];
  const allWait = () =>
    until('all holders wait', hangLimitMs, () => waits.length >= holderCount || undefined);
  realClock.sleep = (ms, signal) => {
    if (ms <= hangLimitMs || signal?.aborted === true) return original.sleep(ms, signal);
    return new Promise((resolve) => {
      const end = (): void => {
        signal?.removeEventListener('abort', end);
        resolve();
      };
      signal?.addEventListener('abort', end);
      waits.push({ ms, end });
    });
  };
  try {
    await test(async () => {
      await allWait();
      for (const { end } of waits.splice(0)) end();
      await allWait();
      return waits.map(({ ms }) => ms);
    });
  } finally {
    Object.assign(realClock, original);
  }
}

/** Waits until a lease has lost time, and then until a renewal has given some of it back. */
export async function untilRenewalExtends(renew: Renew, secondsLeft: () => Promise<number>): Promise<void> {
  const lowSeconds = await until('the lease loses time', hangLimitMs, async () => {
    const seconds = await secondsLeft();
    return seconds < longTtlSeconds - 1 ? seconds : undefined;
  });
  await until('a renewal extends the lease', hangLimitMs, async () => {
    await renew();
    return (await secondsLeft()) > lowSeconds || undefined;
  });
}
