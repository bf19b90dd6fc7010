import type { LeaseRecorder } from '../check/versioned/leases.js';
import { inOneCluster } from '../client/endpoints/cluster-binding.js';
import type { ReplicaConnection } from '../client/endpoints/endpoint-selector.js';
import { ClerkError } from '../client/errors.js';
import { acquireLock } from '../client/recipes/lock.js';
import { RoundRobinSelector } from '../client/endpoints/round-robin-selector.js';
import type { StoreClient } from '../client/store/client.js';
import { Cancellation } from '../runtime/cancellation.js';
import type { Random } from '../runtime/random.js';
import type { SimulatedProcess } from './core/process.js';
import type { Simulation } from './core/simulation.js';
import { leasedPrefix } from './monitors/store-changes.js';
import { newStoreClient } from './store-client.js';

/** Shorter than most outages, so that leases end. */
const ttlSeconds = [1, 2, 4] as const;
/** How long a lock or a lease is held. */
const holdMs = [50, 5000] as const;
const lockTimeoutMs = 15_000;
const pauseMs = 500;

export interface LockClientOptions {
  readonly simulation: Simulation;
  readonly process: SimulatedProcess;
  readonly connections: readonly ReplicaConnection[];
  readonly rounds: number;
  /** Whether the keys of a lease need a transaction each. */
  readonly hasUnits: boolean;
  readonly thinkTimeMs: () => number;
  readonly recorder: LeaseRecorder;
  /** Whether the cluster has a versioned store. */
  readonly isAvailable: () => boolean;
}

/** A client that takes a lock, or has keys with a lease, again and again. It sometimes ends without a word and starts anew. */
export class LockClient {
  readonly name: string;
  readonly #options: LockClientOptions;
  readonly #random: Random;
  readonly #selector: RoundRobinSelector;
  #roundsLeft: number;

  constructor(options: LockClientOptions) {
    const { simulation, process, connections, recorder, rounds } = options;
    this.name = process.name;
    this.#options = options;
    this.#roundsLeft = rounds;
    this.#random = simulation.randomFor(process.name);
    const observed = connections.map(({ store, ...rest }) => ({
      ...rest,
      ...(store && { store: recorder.observe(store) }),
    }));
    this.#selector = new RoundRobinSelector(inOneCluster(observed, process.clock), this.#random);
  }

  get isDone(): boolean {
    return this.#roundsLeft === 0;
  }

  start(): void {
    const { process, simulation } = this.#options;
    process.after(0, () => {
      this.#run().catch((error: unknown) =>
        simulation.reportViolation('clients receive valid errors', String(error)),
      );
    });
  }

  async #run(): Promise<void> {
    const { isAvailable, process, simulation, thinkTimeMs } = this.#options;
    const { clock } = process;
    while (!isAvailable()) await clock.sleep(pauseMs);
    for (; this.#roundsLeft > 0; this.#roundsLeft -= 1) {
      await clock.sleep(thinkTimeMs());
      const closing = new Cancellation();
      const store = newStoreClient(this.#selector, clock, this.#random, closing);
      try {
        if (this.#random.below(3) === 0) await this.#useLease(store, closing);
        else await this.#useLock(store, closing);
      } catch (error) {
        if (!(error instanceof ClerkError)) throw error;
        simulation.counters.add('locks and leases not received');
      }
      closing.abort();
    }
  }

  async #useLock(store: StoreClient, closing: Cancellation): Promise<void> {
    const { process, recorder, simulation } = this.#options;
    const calledAt = simulation.time.nowMs;
    const options = { ttlSeconds: this.#ttlSeconds(), timeoutMs: lockTimeoutMs };
    const lock = await acquireLock(store, process.clock, `${leasedPrefix}lock`, options);
    if (lock.lost.aborted)
      simulation.reportViolation(
        'a lock is not lost when it is received',
        `${this.name}, lock ${lock.fence}`,
      );
    recorder.acquired({ client: this.name, calledAt, fence: lock.fence });
    simulation.counters.add('locks received');
    await this.#hold(() => lock.release(), closing, lock.lost);
  }

  async #useLease(store: StoreClient, closing: Cancellation): Promise<void> {
    const { simulation } = this.#options;
    const lease = await store.lease(this.#ttlSeconds());
    const suffix = BigInt(lease.id).toString(16);
    const then = ['one', 'two'].map((name) => ({
      ...{ put: `${leasedPrefix}${name}/${suffix}`, value: this.name, leaseId: lease.id },
    }));
    for (const steps of this.#options.hasUnits ? then.map((step) => [step]) : [then])
      await store.transact({ then: steps });
    simulation.counters.add('leases with keys');
    await this.#hold(() => lease.end(), closing, lease.ended);
  }

  async #hold(release: () => Promise<void>, closing: Cancellation, lost: AbortSignal): Promise<void> {
    const { process, simulation } = this.#options;
    await process.clock.sleep(this.#random.between(...holdMs), lost);
    if (lost.aborted) simulation.counters.add('leases lost');
    if (this.#random.below(3) > 0) {
      await release();
      return;
    }
    simulation.counters.add('leases abandoned');
    closing.abort();
  }

  #ttlSeconds(): number {
    return ttlSeconds[this.#random.below(ttlSeconds.length)] ?? ttlSeconds[0];
  }
}
