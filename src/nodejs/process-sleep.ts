import { Sleep } from '../runtime/sleep.js';
import { backgroundClock, realClock } from './clock.js';

/**
 * The periodic work that belongs to the whole process. A command that runs one replica makes this the sleep of that replica. In any other
 * program it stays awake, because the program has work of its own.
 */
export const processSleep = new Sleep({ ...realClock, timer: backgroundClock.timer });

/** Calls `check` at an interval, which a sleep extends. Returns a function that ends this. It does not keep the process running. */
export function checkPeriodically(intervalMs: number, check: (sleptMs: number) => void): () => void {
  const run = (sleptMs = 0): void => {
    timer = processSleep.timer(intervalMs, run);
    check(sleptMs);
  };
  let timer = processSleep.timer(intervalMs, run);
  return () => timer.cancel();
}
