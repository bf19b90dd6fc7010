import { setMaxListeners } from 'node:events';
import type { BaseClerk } from '../../client/base-clerk.js';
import { ClerkError } from '../../client/errors.js';
import type { CallLimits } from '../../client/calls/retry-loop.js';
import type { Operation } from '../../state/operation.js';
import type { Clock } from '../../runtime/clock.js';
import { errorMessage } from '../../runtime/errors.js';
import type { Logger } from '../../runtime/logger.js';
import type { Random } from '../../runtime/random.js';
import type { History } from '../history/history.js';
import { HistoryRecorder } from '../history/recorder.js';
import { callClerk } from './call-clerk.js';
import { CallStats } from './call-stats.js';
import { Workload, workloadKeys } from './workload.js';

interface BurstPacerOptions {
  readonly clock: Clock;
  readonly random: Random;
  /** Calls per second, over all callers. */
  readonly ratePerSecond: number;
  /** Maximum number of simultaneous calls. */
  readonly largestBurst: number;
}

/**
 * Schedules calls in bursts of random size, so that calls overlap even at low rates. Missed calls are not made up
 * for.
 */
class BurstPacer {
  readonly #options: BurstPacerOptions;
  #burstAtMs = -Infinity;
  #burstSize = 0;
  #left = 0;

  constructor(options: BurstPacerOptions) {
    this.#options = options;
  }

  /** Resolves when the caller may call, or when `signal` aborts. */
  async nextCall(signal: AbortSignal): Promise<void> {
    const { clock } = this.#options;
    if (this.#left === 0) this.#nextBurst();
    this.#left -= 1;
    const waitMs = this.#burstAtMs - clock.now();
    if (waitMs > 0) await clock.sleep(waitMs, signal);
  }

  #nextBurst(): void {
    const { clock, random, ratePerSecond, largestBurst } = this.#options;
    const dueAtMs = this.#burstAtMs + (this.#burstSize * 1000) / ratePerSecond;
    this.#burstAtMs = Math.max(clock.now(), dueAtMs);
    this.#burstSize = 1 + random.below(largestBurst);
    this.#left = this.#burstSize;
  }
}

export interface LoadRunOptions {
  readonly clerks: readonly Pick<BaseClerk, 'find' | 'put' | 'append' | 'putHash'>[];
  /** Calls per second, over all clients. */
  readonly ratePerSecond: number;
  /** Timeout of each call. */
  readonly timeoutMs: number;
  /** Prefix of every key. No such key may exist yet. */
  readonly keyPrefix: string;
  readonly keyCount: number;
  /** Returns an independent random stream: one for the pacer and one for each client. */
  readonly newRandom: () => Random;
  readonly clock: Clock;
  readonly logger: Logger;
  /** Cancels calls in flight and starts no more. */
  readonly interrupted: AbortSignal;
}

interface Client {
  readonly name: string;
  readonly clerk: LoadRunOptions['clerks'][number];
  readonly workload: Workload;
  /** Maximum number of calls in flight. */
  readonly pipelineDepth: number;
}

/** Every fourth client pipelines its calls. */
const clientsPerPipeline = 4;
const deepPipeline = 8;

/** Calls a running store from several clerks and records the history. */
export class LoadRun {
  readonly stats: CallStats;
  readonly #options: LoadRunOptions;
  readonly #recorder: HistoryRecorder;
  readonly #clients: readonly Client[];
  readonly #pacer: BurstPacer;

  /** Times in the history are milliseconds since construction. */
  constructor(options: LoadRunOptions) {
    const { clerks, clock, ratePerSecond, keyPrefix: prefix, keyCount, newRandom } = options;
    const startMs = clock.now();
    // Rounds to microseconds for readability. Rounding keeps the order; operations that touch afterwards count as
    // concurrent.
    const sinceStart = { now: () => Math.round((clock.now() - startMs) * 1000) / 1000 };
    this.#options = options;
    this.#recorder = new HistoryRecorder(sinceStart);
    this.stats = new CallStats(clock);
    this.#pacer = new BurstPacer({ clock, random: newRandom(), ratePerSecond, largestBurst: clerks.length });
    this.#clients = clerks.map((clerk, index) => {
      const name = String(index);
      const isPipelining = index % clientsPerPipeline === clientsPerPipeline - 1;
      const workload = new Workload({ random: newRandom(), prefix, keyCount, client: name });
      return { name, clerk, workload, pipelineDepth: isPipelining ? deepPipeline : 1 };
    });
    setMaxListeners(0, options.interrupted);
  }

  /** All calls so far. Calls in flight have an unknown outcome. */
  get history(): History {
    return this.#recorder.history;
  }

  /** Runs all clients for this duration or until interrupted. Resolves when every call has ended. */
  async run(durationMs: number): Promise<void> {
    const { clock, interrupted } = this.#options;
    const ended = new AbortController();
    const end = () => ended.abort();
    setMaxListeners(0, ended.signal);
    this.stats.start();
    const timer = clock.timer(durationMs, end);
    if (interrupted.aborted) end();
    interrupted.addEventListener('abort', end, { once: true });
    const callers = this.#clients.flatMap((client) =>
      Array.from({ length: client.pipelineDepth }, () => this.#callRepeatedly(client, ended.signal)),
    );
    try {
      await Promise.all(callers);
    } finally {
      timer.cancel();
      interrupted.removeEventListener('abort', end);
      this.stats.end();
    }
  }

  /**
   * Reads every key once more, which detects the loss of the last writes. All reads together have the timeout of one
   * call.
   */
  async readAll(): Promise<void> {
    const { clock, timeoutMs, keyPrefix, keyCount } = this.#options;
    const deadlineMs = clock.now() + timeoutMs;
    const keys = workloadKeys(keyPrefix, keyCount);
    await Promise.all(
      this.#clients.map(async (client, index) => {
        for (let next = index; next < keys.length; next += this.#clients.length) {
          const [key, leftMs] = [keys[next], deadlineMs - clock.now()];
          if (key === undefined || leftMs <= 0) return;
          await this.#call(client, { kind: 'get', key }, { timeoutMs: leftMs });
        }
      }),
    );
  }

  async #callRepeatedly(client: Client, ended: AbortSignal): Promise<void> {
    const { timeoutMs, interrupted } = this.#options;
    const limits = { timeoutMs, signal: interrupted };
    let uncertainKey: string | undefined;
    for (;;) {
      await this.#pacer.nextCall(ended);
      if (ended.aborted) return;
      const operation = client.workload.next(uncertainKey);
      const end = await this.#call(client, operation, limits);
      if (end === 'answered') uncertainKey = undefined;
      else if (end === 'unknown') uncertainKey = operation.key;
    }
  }

  async #call(
    { name, clerk }: Client,
    operation: Operation,
    limits: CallLimits,
  ): Promise<'answered' | 'unknown' | 'not-executed'> {
    const { clock, logger } = this.#options;
    const { kind } = operation;
    this.stats.onCall(kind);
    const calledAtMs = clock.now();
    try {
      await this.#recorder.record(name, operation, () => callClerk(clerk, operation, limits));
      this.stats.onAnswer(clock.now() - calledAtMs);
      return 'answered';
    } catch (error) {
      const outcome = error instanceof ClerkError ? error.outcome : 'unknown';
      const problem = `${kind}: ${errorMessage(error)}`;
      this.stats.onFailure(outcome, problem);
      logger.debug('call-failed', 'call failed', { client: name, kind, outcome, problem });
      return outcome;
    }
  }
}
