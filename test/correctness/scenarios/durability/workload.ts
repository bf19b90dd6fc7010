import { expect } from 'chai';
import { setMaxListeners } from 'node:events';
import { setTimeout as sleep } from 'node:timers/promises';
import { Clerk, type CallLimits } from '../../../../src/index.js';
import type { Random } from '../../../../src/runtime/random.js';
import { chainedHash } from '../../../support/reference-fnv.js';
import { hangLimitMs } from '../../../support/run-settings.js';
import { until } from '../../../support/until.js';
import { ownStream, shuffled } from '../random-choices.js';
import type { ProcessCluster } from './process-cluster.js';

const clerkCount = 16;
const sharedKeyCount = 4;
/** Calls per clerk, before another one with a different first endpoint replaces it. */
const callsPerClerk = { least: 20, most: 60 };

const marker = (writer: number, count: number): string => `x ${writer} ${count} y`;

/** Writes keys and keeps their expected values. Odd writers use Append, even ones PutHash. */
class Writer {
  readonly ownKey: string;
  /** Expected value of the writer's own key. */
  expected = '';
  /** Counts appended to each shared key, in order. */
  readonly shared = new Map<string, number[]>();
  #count = 0;

  constructor(
    readonly number: number,
    private readonly cluster: ProcessCluster,
    private readonly random: Random,
    private readonly callLimits: CallLimits,
  ) {
    this.ownKey = `own-${number}`;
  }

  async run(isRunning: () => boolean, pause: () => Promise<void>): Promise<void> {
    while (isRunning()) {
      const endpoints = shuffled(this.cluster.ids, this.random).map((id) => this.cluster.address(id));
      const clerk = new Clerk({ endpoints, timeoutMs: Infinity });
      const { least, most } = callsPerClerk;
      try {
        for (let left = least + this.random.below(most - least); left > 0 && isRunning(); left -= 1) {
          await this.#call(clerk);
          this.cluster.operationCount += 1;
          await pause();
        }
      } finally {
        await clerk.close();
      }
    }
  }

  async #call(clerk: Clerk): Promise<void> {
    const choice = this.random.below(8);
    if (choice === 0) {
      expect(await clerk.get(this.ownKey, this.callLimits), this.ownKey).to.equal(this.expected);
    } else if (this.number % 2 === 0) {
      const value = marker(this.number, this.#count);
      const previous = await clerk.putHash(this.ownKey, value, this.callLimits);
      expect(previous, `previous value of ${this.ownKey}`).to.equal(this.expected);
      this.expected = chainedHash(previous, value);
      this.#count += 1;
    } else if (choice < 4) {
      const key = `shared-${this.random.below(sharedKeyCount)}`;
      await clerk.append(key, marker(this.number, this.#count), this.callLimits);
      this.shared.set(key, [...(this.shared.get(key) ?? []), this.#count]);
      this.#count += 1;
    } else {
      const value = marker(this.number, this.#count);
      await clerk.append(this.ownKey, value, this.callLimits);
      this.expected += value;
      this.#count += 1;
    }
  }
}

/** Enough for several checkpoints, even if each slot has a call of every clerk. */
const untilLimitCalls = 100_000;

/** The length of the commands with which a test brings an event about. */
const paddingBytes = {
  /** A snapshot is due when the log has grown by as much as the history holds, which is up to 1 MiB. */
  snapshot: 24 * 1024,
  /** A truncation needs a checkpoint, which is due after 4 MiB within 64 slots, and otherwise only after 1,024 slots. */
  truncation: 256 * 1024,
} as const;

export type LogEvent = keyof typeof paddingBytes;

/** The pause after each call while the test waits for something else than calls, and the interval at which it can end early. */
const slowPauseMs = { longest: 500, step: 25 };

/**
 * 16 clerks that write and read while faults occur. No call may fail. They run at full speed in `progress`, `until` and `runFor`, which
 * precede the faults. Otherwise they slow down, which leaves the processor to the replicas that start.
 */
export class Workload {
  readonly #writers: readonly Writer[];
  readonly #ending = new AbortController();
  readonly #callLimits: CallLimits = { timeoutMs: hangLimitMs, signal: this.#ending.signal };
  #running: Promise<unknown> = Promise.resolve();
  #isRunning = false;
  #isAtFullSpeed = false;
  #failure: { readonly error: unknown } | undefined;

  private constructor(
    private readonly cluster: ProcessCluster,
    random: Random,
  ) {
    setMaxListeners(0, this.#ending.signal);
    this.#writers = Array.from(
      { length: clerkCount },
      (_, number) => new Writer(number, cluster, ownStream(random), this.#callLimits),
    );
  }

  /** Runs the workload during `body`, then verifies all keys through every replica. */
  static async during(
    cluster: ProcessCluster,
    random: Random,
    body: (workload: Workload) => Promise<void>,
  ): Promise<void> {
    const workload = new Workload(cluster, random);
    try {
      workload.#start();
      await body(workload);
      await workload.verify();
    } finally {
      workload.#isRunning = false;
      workload.#ending.abort();
      await workload.#running;
    }
  }

  #start(): void {
    this.#isRunning = true;
    this.#running = Promise.all(
      this.#writers.map((writer) =>
        writer
          .run(
            () => this.#isRunning,
            () => this.#pause(),
          )
          .catch((error: unknown) => {
            this.#isRunning = false;
            this.#failure ??= { error };
          }),
      ),
    );
  }

  async #pause(): Promise<void> {
    const { longest, step } = slowPauseMs;
    for (let ms = 0; ms < longest && this.#isRunning && !this.#isAtFullSpeed; ms += step) await sleep(step);
  }

  async #atFullSpeed<Value>(wait: () => Promise<Value>): Promise<Value> {
    this.#isAtFullSpeed = true;
    try {
      return await wait();
    } finally {
      this.#isAtFullSpeed = false;
    }
  }

  /** @throws the error of a failed call, if any */
  expectNoFailure(): void {
    if (this.#failure !== undefined) throw this.#failure.error;
    this.cluster.expectRunning();
  }

  /** Waits until `calls` more calls are complete. */
  progress(calls: number): Promise<void> {
    return this.#atFullSpeed(() => this.#progress(calls));
  }

  async #progress(calls: number): Promise<void> {
    const target = this.cluster.operationCount + calls;
    const endMs = performance.now() + hangLimitMs;
    while (this.cluster.operationCount < target) {
      this.expectNoFailure();
      if (performance.now() > endMs) {
        const replicas = await this.cluster.describeReplicas();
        throw new Error(`fewer than ${calls} calls completed within ${hangLimitMs} ms (${replicas})`);
      }
      await sleep(5);
    }
  }

  /**
   * Waits for a state that can take many writes to reach. The wait is bounded by their number, because a busy machine completes fewer of
   * them in any given time. It counts as a hang if no call completes.
   */
  until<Value>(what: string, look: () => Value | undefined | Promise<Value | undefined>): Promise<Value> {
    return this.#atFullSpeed(() => this.#until(what, look));
  }

  async #until<Value>(
    what: string,
    look: () => Value | undefined | Promise<Value | undefined>,
  ): Promise<Value> {
    const lastCall = this.cluster.operationCount + untilLimitCalls;
    while (this.cluster.operationCount < lastCall) {
      const callsBefore = this.cluster.operationCount;
      const { value } = await until(`${what}, or a call completes`, hangLimitMs, async () => {
        const value = await look();
        return value === undefined && this.cluster.operationCount === callsBefore ? undefined : { value };
      });
      if (value !== undefined) return value;
      await sleep(20);
    }
    throw new Error(`${what}: not within ${untilLimitCalls} calls`);
  }

  /** Like `until`, while a further clerk lengthens the log. Its comparisons fail, so the state and the history do not grow. */
  async untilAfter<Value>(
    event: LogEvent,
    what: string,
    look: () => Value | undefined | Promise<Value | undefined>,
  ): Promise<Value> {
    const endpoints = this.cluster.ids.map((id) => this.cluster.address(id));
    const clerk = new Clerk({ endpoints, timeoutMs: Infinity });
    const padding = '.'.repeat(paddingBytes[event]);
    const ended = new AbortController();
    const pad = async (): Promise<void> => {
      while (!ended.signal.aborted)
        await clerk.compareAndSet('padding', padding, '', { signal: ended.signal });
    };
    const padded = pad().catch((error: unknown) => {
      if (!ended.signal.aborted) this.#failure ??= { error };
    });
    try {
      return await this.until(what, look);
    } finally {
      ended.abort();
      await padded;
      await clerk.close();
    }
  }

  async runFor(ms: number): Promise<void> {
    await this.#atFullSpeed(() => sleep(ms));
    this.expectNoFailure();
  }

  /**
   * Pauses the workload and reads all keys through every replica. Expects exactly the acknowledged writes, in order,
   * and the same state on all replicas.
   */
  async verify(): Promise<void> {
    this.#isRunning = false;
    await this.#running;
    this.expectNoFailure();
    for (const id of this.cluster.ids) {
      const clerk = new Clerk({ endpoints: [this.cluster.address(id)], timeoutMs: Infinity });
      try {
        await this.#verifyThrough(clerk, `through replica ${id}`);
      } finally {
        await clerk.close();
      }
    }
    await this.cluster.waitForSameState();
    this.#start();
  }

  async #verifyThrough(clerk: Clerk, where: string): Promise<void> {
    for (const { ownKey, expected } of this.#writers) {
      expect(await clerk.get(ownKey, this.#callLimits), `${ownKey} ${where}`).to.equal(expected);
    }
    for (let shared = 0; shared < sharedKeyCount; shared += 1) {
      const key = `shared-${shared}`;
      const value = await clerk.get(key, this.#callLimits);
      const seen = new Map<number, number[]>();
      const rest = value.replace(/x (\d+) (\d+) y/g, (_, writer: string, count: string) => {
        seen.set(Number(writer), [...(seen.get(Number(writer)) ?? []), Number(count)]);
        return '';
      });
      expect(rest, `${key} without its markers ${where}`).to.equal('');
      for (const { number, shared: appended } of this.#writers) {
        expect(seen.get(number) ?? [], `${key}: appended by clerk ${number}, ${where}`).to.deep.equal(
          appended.get(key) ?? [],
        );
      }
    }
  }
}
