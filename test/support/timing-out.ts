import { realClock } from '../../src/nodejs/clock.js';
import type { Clock } from '../../src/runtime/clock.js';
import { hangLimitMs } from './run-settings.js';

/**
 * Runs a call whose timeout is `hangLimitMs`, and moves the clock past that timeout once the call has paused so many times between
 * attempts. The error then reports these attempts, however long they took. Nothing else in this process may use the clock meanwhile.
 */
export async function timingOut<Result>(pauseCount: number, call: () => Promise<Result>): Promise<Result> {
  const original: Clock = { ...realClock };
  const deadlines = new Set<() => void>();
  let pauses = 0;
  const isOver = (): boolean => pauses >= pauseCount;
  const skipping: Clock = {
    now: () => original.now() + (isOver() ? hangLimitMs : 0),
    sleep: async (ms, signal) => {
      await original.sleep(ms, signal);
      pauses += 1;
      if (isOver()) for (const expire of [...deadlines]) expire();
    },
    timer: (ms, callback) => {
      const cancel = (): void => {
        timer.cancel();
        deadlines.delete(expire);
      };
      const expire = (): void => {
        cancel();
        callback();
      };
      const timer = original.timer(ms, expire);
      if (ms > hangLimitMs / 2) deadlines.add(expire);
      return { cancel };
    },
  };
  Object.assign(realClock, skipping);
  try {
    return await call();
  } finally {
    Object.assign(realClock, original);
  }
}
