import type { Clock, Timer } from '../runtime/clock.js';

/** `setTimeout` fires at once for a longer delay. */
const timeoutLimitMs = 2 ** 31 - 1;

/** A timer of any length. */
function startTimer(ms: number, callback: () => void, keepsProcessRunning = true): Timer {
  let handle: NodeJS.Timeout;
  const wait = (leftMs: number): void => {
    handle =
      leftMs > timeoutLimitMs
        ? setTimeout(wait, timeoutLimitMs, leftMs - timeoutLimitMs)
        : setTimeout(callback, leftMs);
    if (!keepsProcessRunning) handle.unref();
  };
  // Newer versions of Node.js print a warning for a negative delay.
  wait(Math.max(0, ms));
  return { cancel: () => clearTimeout(handle) };
}

/** Monotonic clock and event-loop timers of Node.js. */
export const realClock: Clock = {
  now: () => performance.now(),
  cpuMs: () => {
    const { user, system } = process.cpuUsage();
    return (user + system) / 1000;
  },
  sleep: (ms, signal) =>
    new Promise((resolve) => {
      if (signal?.aborted) {
        resolve();
        return;
      }
      const finish = () => {
        timer.cancel();
        signal?.removeEventListener('abort', finish);
        resolve();
      };
      const timer = startTimer(ms, finish);
      signal?.addEventListener('abort', finish);
    }),
  timer: (ms, callback) => {
    if (ms <= 0) {
      // `setTimeout` would wait for at least 1 ms.
      const immediate = setImmediate(callback);
      return { cancel: () => clearImmediate(immediate) };
    }
    return startTimer(ms, callback);
  },
};

/** As `realClock`, but its timers do not keep the process running. */
export const backgroundClock: Pick<Clock, 'now' | 'timer'> = {
  now: () => realClock.now(),
  timer: (ms, callback) => startTimer(ms, callback, false),
};
