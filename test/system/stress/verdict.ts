import { status } from '@grpc/grpc-js';
import { setMaxListeners } from 'node:events';
import { availableParallelism, loadavg } from 'node:os';
import { setTimeout as sleep } from 'node:timers/promises';
import { hangLimitMs } from '../../support/run-settings.js';
import { Rejection } from './connection.js';

/** Only guards against a hang. Requests are much larger here than in other tests. */
export const waitLimitMs = 2 * hangLimitMs;

const guardIntervalMs = 1000;

/** The share of a core that a thread gets at present. Time counts towards `waitLimitMs` at this rate. */
export const machineSpeed = (): number => Math.min(1, availableParallelism() / (loadavg()[0] ?? 0));

const faultCodes = [status.INTERNAL, status.DATA_LOSS];

export interface Failure {
  readonly cause: string;
  /** The end of the log of the process that has failed. */
  readonly log: string;
}

/** Collects the failures and figures of one seed, and ends all waiting when the seed stops. */
export class Verdict {
  /** The first failure of each kind. */
  readonly failures = new Map<string, Failure>();
  /** Number of calls by method and status. */
  readonly outcomes = new Map<string, number>();
  peakMemoryBytes = 0;
  longestFreezeMs = 0;
  longestWriteMs = 0;
  readonly #stop = new AbortController();
  readonly signal: AbortSignal = this.#stop.signal;

  constructor(
    readonly note: (text: string) => void,
    readonly memoryLimitBytes: number,
  ) {
    setMaxListeners(0, this.signal);
  }

  /** Records a failure after which the seed can go on, so that it hides no other. */
  record(kind: string, cause: string, log = ''): void {
    if (this.signal.aborted || this.failures.has(kind)) return;
    this.note(`failure: ${cause}`);
    this.failures.set(kind, { cause, log });
  }

  fail(cause: string, log = ''): void {
    this.record('fatal', cause, log);
    this.stop();
  }

  stop(): void {
    this.#stop.abort();
  }

  /** Fails the seed if a task that runs in the background throws. */
  supervise(task: Promise<unknown>): void {
    task.catch((error: unknown) =>
      this.fail(error instanceof Error ? (error.stack ?? error.message) : String(error)),
    );
  }

  countOutcome(path: string, rejection: Rejection | undefined, readLog: () => string): void {
    const code = rejection?.code ?? status.OK;
    const name = `${path} ${status[code]}`;
    this.outcomes.set(name, (this.outcomes.get(name) ?? 0) + 1);
    if (rejection !== undefined && faultCodes.includes(code))
      this.record(name, `${path} fails with ${rejection.message}`, readLog());
  }

  sleep(durationMs: number): Promise<void> {
    return sleep(durationMs, undefined, { signal: this.signal });
  }

  /** Repeats `look` while it is rejected or returns undefined or false. The seed fails if that lasts, also within one attempt. */
  async until<Value>(
    what: string,
    look: () => Promise<Value | undefined | false> | Value | undefined | false,
  ): Promise<Value> {
    let lastError = 'none';
    let waitedMs = 0;
    const guard = setInterval(() => {
      waitedMs += guardIntervalMs * machineSpeed();
      if (waitedMs > waitLimitMs) this.fail(`timed out waiting until ${what}; last error: ${lastError}`);
    }, guardIntervalMs);
    try {
      for (;;) {
        this.signal.throwIfAborted();
        try {
          const value = await look();
          if (value !== undefined && value !== false) return value;
        } catch (error) {
          if (!(error instanceof Rejection)) throw error;
          lastError = error.message;
        }
        await this.sleep(200);
      }
    } finally {
      clearInterval(guard);
    }
  }
}
