import { LeaseRecorder } from '../check/versioned/leases.js';
import type { StoreViolation } from '../check/versioned/violation.js';
import { clientConnection } from './clusters/client-connection.js';
import type { SimulatedCluster } from './clusters/cluster.js';
import type { Simulation } from './core/simulation.js';
import { LockClient } from './lock-client.js';
import type { Plan } from './plan.js';

const roundsPerClient = 4;

/** The clients for locks and leases of the versioned store. */
export class LockClients {
  readonly #cluster: SimulatedCluster;
  readonly #plan: Plan;
  readonly #clients: readonly LockClient[];
  readonly #recorder: LeaseRecorder;
  #isHealed = false;

  constructor(simulation: Simulation, cluster: SimulatedCluster, plan: Plan, count: number) {
    this.#cluster = cluster;
    this.#plan = plan;
    const recorder = new LeaseRecorder({ now: () => simulation.time.nowMs });
    this.#recorder = recorder;
    this.#clients = Array.from({ length: count }, (_, index) => {
      const name = `lock-client-${index + 1}`;
      const process = simulation.newProcess(name);
      const pauses = simulation.randomFor(`pauses of ${name}`);
      return new LockClient({
        ...{
          simulation,
          process,
          recorder,
          rounds: plan.groups > 1 ? roundsPerClient / 2 : roundsPerClient,
          hasUnits: plan.groups > 1,
        },
        connections: cluster.clientEnds(name, process, index).map(clientConnection),
        thinkTimeMs: () => pauses.between(0, this.#isHealed ? 20 : plan.safetyPhaseMs / roundsPerClient),
        isAvailable: () => this.#changes?.firstRevision !== undefined,
      });
    });
  }

  get hosts(): readonly string[] {
    return this.#clients.map(({ name }) => name);
  }

  start(): void {
    for (const client of this.#clients) client.start();
  }

  /** All faults have ended: clients go on without pauses. */
  onHealed(): void {
    this.#isHealed = true;
  }

  /** The clients that have not finished; undefined if there are none. */
  get unfinished(): string | undefined {
    if (this.#changes?.firstRevision === undefined) return undefined;
    const names = this.#clients.filter(({ isDone }) => !isDone).map(({ name }) => name);
    return names.length === 0 ? undefined : `${names.join(' and ')} have not finished`;
  }

  /** The keys that still exist, whose leases no client renews any more; undefined if there are none. */
  get remainingKeys(): string | undefined {
    const keys = [...((this.#cluster.leased ?? this.#changes)?.leasedKeys ?? [])];
    return keys.length === 0 ? undefined : `${keys.join(' and ')} outlived their leases`;
  }

  check(): StoreViolation | undefined {
    const { periods } = this.#cluster;
    const { clockDrift: drift, clockJumpsMs: jumpsMs } = this.#plan;
    for (const [index, { beginMs, storeChanges }] of periods.entries()) {
      const period = { beginMs, endMs: periods[index + 1]?.beginMs ?? Infinity };
      const violation = this.#recorder.check(
        (this.#cluster.leased ?? storeChanges)?.leasedChanges ?? [],
        { drift, jumpsMs },
        period,
      );
      if (violation !== undefined) return violation;
    }
    return undefined;
  }

  get #changes() {
    return this.#cluster.periods.at(-1)?.storeChanges;
  }
}
