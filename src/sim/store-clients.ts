import { checkStore } from '../check/versioned/check.js';
import { revisionOf } from '../check/versioned/history.js';
import { StoreRecorder } from '../check/versioned/recorder.js';
import { isInRange, ReferenceStore } from '../check/versioned/reference-store.js';
import { binary, rangeOf } from '../check/versioned/requests.js';
import type { StoreViolation } from '../check/versioned/violation.js';
import type { Random } from '../runtime/random.js';
import { clientConnection } from './clusters/client-connection.js';
import type { SimulatedCluster } from './clusters/cluster.js';
import { compaction } from './clusters/etcd-connection.js';
import { ApiTransport } from './clusters/api-transport.js';
import type { SimulatedProcess } from './core/process.js';
import type { Simulation } from './core/simulation.js';
import type { Plan } from './plan.js';
import { SimulatedStoreClient } from './store-client.js';

const callsPerClient = 10;
const compactionIntervalMs = [1000, 6000] as const;
/** Earlier ones are usually compacted already. */
const recentDeletions = 5;

/** The clients for transactions, reads and watches of the versioned store. */
export class StoreClients {
  readonly #simulation: Simulation;
  readonly #cluster: SimulatedCluster;
  readonly #clients: readonly SimulatedStoreClient[];
  /** One for each period of the cluster. */
  readonly #recorders: StoreRecorder[];
  #recorder: StoreRecorder;
  readonly #operator: SimulatedProcess;
  readonly #operatorRandom: Random;
  #isHealed = false;

  constructor(simulation: Simulation, cluster: SimulatedCluster, { safetyPhaseMs }: Plan, count: number) {
    this.#simulation = simulation;
    this.#operator = simulation.newProcess('store-operator');
    this.#operatorRandom = simulation.randomFor('store operator');
    this.#cluster = cluster;
    this.#recorder = new StoreRecorder(this.#clock);
    this.#recorders = [this.#recorder];
    this.#clients = Array.from({ length: count }, (_, index) => {
      const name = `store-client-${index + 1}`;
      const process = simulation.newProcess(name);
      const pauses = simulation.randomFor(`pauses of ${name}`);
      return new SimulatedStoreClient({
        simulation,
        process,
        connections: cluster.clientEnds(name, process, index).map(clientConnection),
        calls: callsPerClient,
        thinkTimeMs: () => pauses.between(0, this.#isHealed ? 20 : (2 * safetyPhaseMs) / callsPerClient),
        hasStableWatches: () => this.#isHealed,
        recorder: () => this.#recorder,
        isAvailable: () => this.#isAvailable,
      });
    });
  }

  get hosts(): readonly string[] {
    return this.#clients.map(({ name }) => name);
  }

  start(): void {
    for (const client of this.#clients) client.start();
    if (this.#clients.length > 0) this.#compactLater();
  }

  /** All faults have ended: clients call without pauses, and watches run on. */
  onHealed(): void {
    this.#isHealed = true;
  }

  /** Must be called when another cluster takes the place of the one before. What is in flight may run in either. */
  beginPeriod(): void {
    this.#recorder = new StoreRecorder(this.#clock, this.#recorder.close());
    this.#recorders.push(this.#recorder);
    for (const client of this.#clients) client.forget();
  }

  /** What has not ended; undefined once all calls have ended and the watches have received everything. */
  get unfinished(): string | undefined {
    if (!this.#isAvailable) return undefined;
    const { changes = [] } = this.#cluster.periods.at(-1)?.storeChanges?.record ?? {};
    for (const { name, areCallsDone, watch } of this.#clients) {
      if (!areCallsDone) return `${name} has not completed all of its requests`;
      if (watch === undefined) return `${name} has no active watch`;
      const range = rangeOf(watch.keys);
      const last = changes.findLast(({ change }) =>
        isInRange(binary(change.kind === 'put' ? change.entry.key : change.key), range),
      );
      const revision = last === undefined ? 0 : revisionOf(last.change);
      if (revision >= watch.fromRevision && revision > watch.lastRevision)
        return `the watch of ${name} has not received revision ${revision}`;
    }
    return undefined;
  }

  /** Checks what the clients have seen in each period. */
  check(): StoreViolation | undefined {
    const store = new ReferenceStore();
    for (const [index, { storeChanges, revisionBump = 0 }] of this.#cluster.periods.entries()) {
      const history = this.#recorders[index]?.history;
      if (history === undefined || storeChanges?.firstRevision === undefined) continue;
      // A restored cluster begins with the changes up to the backup.
      store.returnTo(storeChanges.firstRevision - revisionBump);
      store.skipTo(storeChanges.firstRevision);
      const { compactions, record } = storeChanges;
      const violation = checkStore({ ...history, watches: [record, ...history.watches], compactions }, store);
      if (violation !== undefined) return violation;
    }
    return undefined;
  }

  /** An operator compacts at deletions, which a watch from there must still receive. */
  #compactLater(): void {
    this.#operator.after(this.#operatorRandom.between(...compactionIntervalMs), () => {
      const { changes = [] } = this.#cluster.periods.at(-1)?.storeChanges?.record ?? {};
      const deletions = changes.filter(({ change }) => change.kind === 'delete').slice(-recentDeletions);
      const deletion = deletions[this.#operatorRandom.below(deletions.length + 1)];
      if (deletion !== undefined) this.#compact(revisionOf(deletion.change));
      if (!this.#isHealed) this.#compactLater();
    });
  }

  #compact(revision: number): void {
    const [replica] = this.#cluster.clientEnds(this.#operator.name, this.#operator, revision);
    if (replica === undefined) return;
    const compact = compaction(new ApiTransport(replica));
    compact(revision, { timeoutMs: compactionIntervalMs[0] }).then(
      () => this.#simulation.counters.add('versioned store: compactions'),
      // The revision can be compacted already, and the replica can be down.
      () => undefined,
    );
  }

  /** Not before all replicas run software with the versioned store. */
  get #isAvailable(): boolean {
    return this.#cluster.periods.at(-1)?.storeChanges?.firstRevision !== undefined;
  }

  get #clock() {
    return { now: () => this.#simulation.time.nowMs };
  }
}
