import type { StoreRecorder, OpenWatch } from '../check/versioned/recorder.js';
import { revisionOf } from '../check/versioned/history.js';
import { StoreWorkload } from '../check/versioned/workload.js';
import { inOneCluster } from '../client/endpoints/cluster-binding.js';
import type { ReplicaConnection } from '../client/endpoints/endpoint-selector.js';
import { ClerkError } from '../client/errors.js';
import { RetryLoop } from '../client/calls/retry-loop.js';
import { RoundRobinSelector } from '../client/endpoints/round-robin-selector.js';
import { StoreClient } from '../client/store/client.js';
import type { Change, Entry, Keys, TransactionResult } from '../client/store/requests.js';
import type { CallReason } from '../rpc/call-error.js';
import { Cancellation, type CancelSignal } from '../runtime/cancellation.js';
import type { Clock } from '../runtime/clock.js';
import type { Random } from '../runtime/random.js';
import type { SimulatedProcess } from './core/process.js';
import type { Simulation } from './core/simulation.js';
import { logUniform } from './faults/schedule.js';
import { storePrefix } from './monitors/store-changes.js';

const attemptTimeoutMs = 1000;
const timeoutMs = 20_000;
/** Share and range of short deadlines, after which the outcome is often unknown. */
const shortDeadlines = { share: 0.15, rangeMs: [20, 2000] } as const;
/** How long a watch runs while faults occur, before the client begins another one. */
const watchMs = [500, 8000] as const;
/** Pause after an error, and between two looks for a versioned store. */
const pauseMs = 500;

/** Errors that a store may answer to correct requests. */
const expectedReasons: readonly (CallReason | undefined)[] = [
  'REQUEST_EXPIRED',
  'RESPONSE_LOST',
  'START_IN_FUTURE',
  undefined,
  'REVISION_COMPACTED',
  'QUOTA_EXCEEDED',
  'UNKNOWN',
];

export interface RunningWatch {
  readonly keys: Keys;
  readonly fromRevision: number;
  /** The revision of the last change received; 0 before the first one. */
  readonly lastRevision: number;
}

export interface StoreClientOptions {
  readonly simulation: Simulation;
  readonly process: SimulatedProcess;
  readonly connections: readonly ReplicaConnection[];
  readonly calls: number;
  readonly thinkTimeMs: () => number;
  /** Whether watches run until they fail. */
  readonly hasStableWatches: () => boolean;
  /** Of the present cluster. */
  readonly recorder: () => StoreRecorder;
  /** Whether the cluster has a versioned store. */
  readonly isAvailable: () => boolean;
}

/** @param closing aborts when the client ends without a word */
export function newStoreClient(
  selector: RoundRobinSelector,
  clock: Clock,
  random: Random,
  closing: CancelSignal,
): StoreClient {
  const retryLoop = new RetryLoop({ selector, attemptTimeoutMs, clock, closing });
  return new StoreClient({ selector, retryLoop, clock, random, timeoutMs, closing });
}

/** A client of the versioned store, which makes calls one after the other, and always watches some keys. */
export class SimulatedStoreClient {
  readonly name: string;
  readonly #options: StoreClientOptions;
  readonly #random: Random;
  readonly #store: StoreClient;
  readonly #workload: StoreWorkload;
  #callsLeft: number;
  #watch: (RunningWatch & { readonly ending: AbortController }) | undefined;
  /** Streams opened for the present watch. */
  #streams = 0;
  /** Where the next watch begins, because the changes before it are compacted. */
  #compactRevision: number | undefined;

  constructor(options: StoreClientOptions) {
    const { simulation, process, connections, calls } = options;
    const { name, clock } = process;
    this.name = name;
    this.#options = options;
    this.#callsLeft = calls;
    const random = simulation.randomFor(name);
    this.#random = random;
    const observed = connections.map((connection) => withWatchHook(connection, () => this.#onStream()));
    const selector = new RoundRobinSelector(inOneCluster(observed, clock), random);
    this.#store = newStoreClient(selector, clock, random, new Cancellation());
    this.#workload = new StoreWorkload({ random, prefix: storePrefix, client: name });
  }

  get areCallsDone(): boolean {
    return this.#callsLeft === 0;
  }

  get watch(): RunningWatch | undefined {
    return this.#watch;
  }

  start(): void {
    const { process } = this.#options;
    process.after(0, () => void this.#guard(this.#callAll()));
    process.after(0, () => void this.#guard(this.#watchAlways()));
  }

  async #untilAvailable(): Promise<void> {
    const { isAvailable, process } = this.#options;
    while (!isAvailable()) await process.clock.sleep(pauseMs);
  }

  /** The revisions that this client has seen belong to another cluster than the present one. */
  forget(): void {
    this.#workload.reset();
    this.#compactRevision = undefined;
    this.#watch?.ending.abort();
  }

  async #guard(work: Promise<void>): Promise<void> {
    await work.catch((error: unknown) =>
      this.#options.simulation.reportViolation('clients receive valid errors', String(error)),
    );
  }

  async #callAll(): Promise<void> {
    const { process, thinkTimeMs } = this.#options;
    await this.#untilAvailable();
    for (; this.#callsLeft > 0; this.#callsLeft -= 1) {
      await process.clock.sleep(thinkTimeMs());
      await this.#unlessFailed(() => this.#call());
    }
  }

  async #call(): Promise<void> {
    const recorder = this.#options.recorder();
    const isShort = this.#random.between(0, 1) < shortDeadlines.share;
    const limits = isShort ? { timeoutMs: logUniform(this.#random, ...shortDeadlines.rangeMs) } : {};
    const operation = this.#workload.next();
    let found: readonly Entry[];
    if (operation.kind === 'query')
      found = (await recorder.query(this.name, this.#store, operation.query, limits)).entries;
    else found = entriesOf(await recorder.transact(this.name, this.#store, operation.transaction, limits));
    this.#options.simulation.counters.add('versioned store: calls answered');
    if (recorder !== this.#options.recorder()) return;
    for (const { key, revision, value } of found) this.#workload.learn(key, revision, value);
  }

  async #watchAlways(): Promise<void> {
    for (;;) {
      await this.#untilAvailable();
      await this.#unlessFailed(() => this.#watchOnce());
      this.#watch = undefined;
      await this.#options.process.clock.sleep(pauseMs);
    }
  }

  async #watchOnce(): Promise<void> {
    const { process, recorder, hasStableWatches, simulation } = this.#options;
    const keys = this.#random.below(3) === 0 ? `${storePrefix}0` : this.#workload.allKeys;
    const isFromPast = this.#random.below(2) === 0;
    const fromRevision =
      this.#compactRevision ?? (isFromPast ? this.#workload.pastRevision() : this.#workload.revision + 1);
    this.#compactRevision = undefined;
    this.#streams = 0;
    const record = recorder().watch(this.name, keys, fromRevision);
    const watch = { keys, fromRevision, lastRevision: 0, ending: new AbortController() };
    this.#watch = watch;
    const timer = process.clock.timer(logUniform(this.#random, ...watchMs), () => {
      if (!hasStableWatches()) watch.ending.abort();
    });
    try {
      const changes = await this.#store.watch(keys, { fromRevision, signal: watch.ending.signal });
      for await (const change of changes) {
        watch.lastRevision = revisionOf(change);
        record.received(change);
        simulation.counters.add('versioned store: changes watched');
        if (!watch.ending.signal.aborted) this.#learn(change);
      }
    } catch (error) {
      this.#onWatchError(error, record);
      throw error;
    } finally {
      timer.cancel();
    }
  }

  #learn(change: Change): void {
    if (change.kind === 'put')
      this.#workload.learn(change.entry.key, change.entry.revision, change.entry.value);
    else this.#workload.learn(change.key, change.revision, undefined);
  }

  /** The next watch continues at the revision that the error names. */
  #onWatchError(error: unknown, record: OpenWatch): void {
    if (!(error instanceof ClerkError) || error.reason !== 'REVISION_COMPACTED') return;
    this.#compactRevision = Number(/revision (\d+)/.exec(error.message)?.[1]);
    record.compacted(this.#compactRevision);
    this.#options.simulation.counters.add('versioned store: watches behind a compaction');
  }

  #onStream(): void {
    this.#streams += 1;
    if (this.#streams > 1) this.#options.simulation.counters.add('versioned store: watches resumed');
  }

  /** Rejects with errors that no fault explains. */
  async #unlessFailed(work: () => Promise<void>): Promise<void> {
    const { recorder } = this.#options;
    const before = recorder();
    try {
      await work();
    } catch (error) {
      if (!(error instanceof ClerkError)) throw error;
      // A restored cluster may not have the revision yet.
      const isFromBefore = error.reason === 'REVISION_IN_FUTURE' && recorder() !== before;
      if (!isFromBefore && !expectedReasons.includes(error.reason)) throw error;
      this.#options.simulation.counters.add('versioned store: calls without an answer');
    }
  }
}

const entriesOf = ({ results }: TransactionResult): Entry[] =>
  results.flatMap((result) => (typeof result === 'object' ? result : []));

/** Calls `onWatch` whenever a watch opens a stream. */
const withWatchHook = ({ store, ...rest }: ReplicaConnection, onWatch: () => void): ReplicaConnection => {
  if (store === undefined) return rest;
  const watch: typeof store.watch = (request, options) => {
    onWatch();
    return store.watch(request, options);
  };
  return { ...rest, store: { ...store, watch } };
};
