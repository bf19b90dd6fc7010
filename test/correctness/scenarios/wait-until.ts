import { setTimeout as sleep } from 'node:timers/promises';
import { hangLimitMs } from '../../support/run-settings.js';

const pollMs = 5;

/** Checks `condition` every 5 ms. @throws Error with `what` after `limitMs` */
export async function waitUntil(what: string, limitMs: number, condition: () => boolean): Promise<void> {
  const endMs = performance.now() + limitMs;
  while (!condition()) {
    if (performance.now() > endMs) throw new Error(`not within ${limitMs} ms: ${what}`);
    await sleep(pollMs);
  }
}

/** Waits for a state. The limit only guards against a hang. */
export const eventually = (what: string, condition: () => boolean): Promise<void> =>
  waitUntil(what, hangLimitMs, condition);
