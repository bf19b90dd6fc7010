import { expect } from 'chai';
import type { SimulatedCluster } from '../../support/simulated-cluster.js';

/** Disks without slow syncs, which would add pauses of their own. */
export const evenDisks = { diskLatency: { syncLimitMs: 5, slowFraction: 0, slowSyncLimitMs: 5 } };

/** Clerks that write without a break and record the times of their responses. Each begins at another replica. */
export class Writers {
  writeCount = 0;
  /** The longest time without a response to any clerk. */
  longestPauseMs = 0;
  longestCallMs = 0;
  readonly #cluster: SimulatedCluster;
  readonly #finished: Promise<unknown>;
  #lastResponseMs: number;
  #isStopping = false;

  /** Resolves once the clerks have their sessions, and measures from then on. */
  static async start(cluster: SimulatedCluster, clerkCount: number): Promise<Writers> {
    const writers = new Writers(cluster, clerkCount);
    await cluster.until(() => writers.writeCount >= 4 * clerkCount);
    [writers.writeCount, writers.longestPauseMs, writers.longestCallMs] = [0, 0, 0];
    return writers;
  }

  private constructor(cluster: SimulatedCluster, clerkCount: number) {
    this.#cluster = cluster;
    this.#lastResponseMs = cluster.clock.now();
    this.#finished = Promise.all(
      Array.from({ length: clerkCount }, (_, index) => this.#write(`key ${index}`)),
    );
  }

  /** Waits for the calls in progress, so that they count too. */
  async stop(): Promise<void> {
    this.#isStopping = true;
    await this.#cluster.run(this.#finished);
    expect(this.writeCount, 'writes').to.be.above(0);
  }

  async #write(key: string): Promise<void> {
    const { clock } = this.#cluster;
    const clerk = this.#cluster.clerk();
    while (!this.#isStopping) {
      const sentMs = clock.now();
      await clerk.put(key, 'value');
      this.writeCount += 1;
      this.longestCallMs = Math.max(this.longestCallMs, clock.now() - sentMs);
      this.longestPauseMs = Math.max(this.longestPauseMs, clock.now() - this.#lastResponseMs);
      this.#lastResponseMs = clock.now();
    }
  }
}
