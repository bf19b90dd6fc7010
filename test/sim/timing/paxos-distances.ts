import { changeDistanceSlots } from '../../../src/replicated-log/membership.js';
import { SimulatedCluster } from '../../support/simulated-cluster.js';
import { putAt } from './paxos-costs.js';

/** Between a distant member and a near one. Two distant members are twice as far from each other. */
export const roundTripMs = 30;

export interface Layout {
  readonly members: number;
  readonly distant: readonly number[];
}

/** Puts at a fixed rate, whether or not the last has returned, or clients that never pause. */
export type Load = { readonly putsPerSecond: number } | { readonly clients: number };

/** Starts a cluster with fast disks, in which no replica has written yet. */
export async function unevenCluster({ members, distant }: Layout, seed: number): Promise<SimulatedCluster> {
  const cluster = new SimulatedCluster({
    engine: 'paxos',
    seed,
    replicaCount: members,
    network: { delayLimitMs: 0.5 },
    diskLatency: { syncLimitMs: 2, slowFraction: 0, slowSyncLimitMs: 2 },
    logLimits: { slots: 100_000, bytes: 2 ** 30 },
    checkpointIntervalSlots: 100_000,
    segmentBytes: 4 * 2 ** 20,
    changeDistanceSlots,
  });
  // These checks compare the values of the whole log after each event.
  cluster.checksInvariants = false;
  for (const id of distant) cluster.simulation.network.setDistance(cluster.machine(id).host, roundTripMs / 2);
  cluster.boot(...cluster.ids);
  await cluster.until(() => cluster.cluster.isUp && cluster.isRegistered);
  return cluster;
}

/** Clients of some members, with the time of each put. */
export class TimedPuts {
  /** Infinite for a put that has failed or not returned. */
  readonly #puts: { tookMs: number }[] = [];
  #openPuts = 0;
  #isOver = false;

  constructor(
    private readonly cluster: SimulatedCluster,
    private readonly ids: readonly number[],
    load: Load,
    private readonly value = 'v',
  ) {
    for (const id of ids) {
      if ('putsPerSecond' in load) void this.#putAtRate(id, load.putsPerSecond / ids.length);
      else for (let client = 0; client < load.clients; client += 1) void this.#putWithoutPause(id);
    }
  }

  get timesMs(): number[] {
    return this.#puts.map(({ tookMs }) => tookMs);
  }

  get longestMs(): number {
    return this.timesMs.reduce((longest, tookMs) => Math.max(longest, tookMs), 0);
  }

  get haveEnded(): boolean {
    return this.#openPuts === 0;
  }

  stop(): void {
    this.#isOver = true;
  }

  async #putAtRate(id: number, putsPerSecond: number): Promise<void> {
    const random = this.cluster.simulation.randomFor(`puts at ${id} of ${this.ids.join()}`);
    while (!this.#isOver) {
      void this.#put(id);
      await this.cluster.clock.sleep(random.between(0, 2000 / putsPerSecond));
    }
  }

  async #putWithoutPause(id: number): Promise<void> {
    while (!this.#isOver) if (!(await this.#put(id))) return;
  }

  async #put(id: number): Promise<boolean> {
    const { clock } = this.cluster;
    const startMs = clock.now();
    const put = { tookMs: Infinity };
    this.#puts.push(put);
    this.#openPuts += 1;
    try {
      await putAt(this.cluster, id, this.value);
    } catch {
      return false;
    } finally {
      this.#openPuts -= 1;
    }
    put.tookMs = clock.now() - startMs;
    return true;
  }
}
