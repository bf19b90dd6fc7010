import type { CancelSignal } from './cancellation.js';

export interface Timer {
  /** Does nothing after the timer has fired. */
  cancel(): void;
}

/** Monotonic time in milliseconds. Agreement, sessions and reads never depend on wall-clock time. */
export interface Clock {
  /** Milliseconds since an arbitrary origin. Never decreases. */
  now(): number;
  /** The processor time that this process has used, if that is known. */
  cpuMs?(): number;
  /** Resolves after `ms` milliseconds or when `signal` aborts. Never rejects. */
  sleep(ms: number, signal?: CancelSignal): Promise<void>;
  /** Calls `callback` once after `ms` milliseconds; with 0, after all callbacks that are ready now. */
  timer(ms: number, callback: () => void): Timer;
}
