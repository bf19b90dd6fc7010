import type { ReplicaId, Slot } from '../../../../../src/replicated-log/ids.js';
import type { SimulatedCluster } from '../../../../support/simulated-cluster.js';
import { Contradiction } from './contradiction.js';
import type { Image } from './image-disk.js';
import type { StoredCluster } from './stored-cluster.js';
import {
  appliedAt,
  isStopped,
  newCluster,
  peers,
  put,
  replaceDisk,
  replicaIds,
  restart,
  until,
  victim,
} from './simulated-cluster.js';
import { execute } from '../../../../support/execute.js';

/** Outcome for a replica on a damaged directory with two live peers. */
export type LiveOutcome =
  /** The replica caught up and serves, without a contradiction. */
  | 'repaired'
  /** The replica stopped with StorageDamage before voting. */
  | 'refused';

const text = (value: Uint8Array): string => Buffer.from(value).toString('base64');

/** Starts the victim on a damaged directory among its peers. Each engine adds the checks of its messages. */
export abstract class LiveRun {
  protected readonly cluster: SimulatedCluster;
  readonly #decided = new Map<Slot, string>();
  readonly #contradictions: Contradiction[] = [];

  constructor(protected readonly stored: StoredCluster) {
    this.cluster = newCluster(stored.engine, stored.seed);
    for (const [slot, value] of stored.chosen) this.#decided.set(slot, text(value));
  }

  /** Whether the victim votes without restrictions. */
  protected abstract get isRepaired(): boolean;

  /** Starts all replicas, in an order that exposes what the victim has lost. */
  protected abstract startReplicas(): Promise<void>;

  /** Adds checks to a replica that has just been opened. */
  protected abstract watch(id: ReplicaId): void;

  get deliveredMessages(): number {
    return this.cluster.simulation.network.counts.delivered;
  }

  /** @throws Contradiction; Error if the victim neither stops nor catches up */
  async run(image: Image): Promise<LiveOutcome> {
    try {
      return await this.cluster.run(this.#run(image));
    } finally {
      // A contradiction is the cause of any failure that follows it.
      this.#throwContradiction();
    }
  }

  protected async start(id: ReplicaId): Promise<void> {
    await restart(this.cluster, id);
    this.watch(id);
  }

  async #run(image: Image): Promise<LiveOutcome> {
    const { cluster, stored } = this;
    for (const id of replicaIds) cluster.crash(id);
    for (const [id, each] of [...stored.peerImages, [victim, image] as const])
      await replaceDisk(cluster, id, each);
    const machine = cluster.machine(victim);
    machine.injectedFaults.add('damaged');
    await this.startReplicas();
    await until(cluster, () => isStopped(cluster, victim) || this.#hasCaughtUp());
    if (isStopped(cluster, victim)) {
      // After the first objection the victim is only silent. Both peers know its log, so it must stop.
      await until(cluster, () => machine.retiredReason !== 'it does not take part');
      if (machine.retiredReason?.startsWith('StorageDamage') === true) return 'refused';
      throw new Error(`replica ${victim} stopped: ${machine.retiredReason}`);
    }
    await this.#writeAndRead('after the start');
    cluster.crash(victim);
    await this.start(victim);
    await this.#writeAndRead('after a restart');
    return 'repaired';
  }

  #hasCaughtUp(): boolean {
    const { cluster, stored } = this;
    const hasAllSlots = appliedAt(cluster, victim) >= Math.max(...stored.chosen.keys());
    return hasAllSlots && cluster.isConverged && this.isRepaired;
  }

  /** Writes a key, reads all keys at the victim, and compares the states of all replicas. */
  async #writeAndRead(value: string): Promise<void> {
    const { cluster, stored } = this;
    await put(cluster, peers[0]!, 'since', value);
    await until(cluster, () => isStopped(cluster, victim) || this.#hasCaughtUp());
    if (isStopped(cluster, victim)) throw new Error(`stopped: ${cluster.machine(victim).retiredReason}`);
    for (const [key, expected] of [...stored.entries, ['since', value] as const]) {
      const result = await execute(cluster.replica(victim), {
        kind: 'operation',
        operation: { kind: 'get', key },
        session: undefined,
      });
      const found = result.kind === 'get' ? result.value : result.kind;
      if (found !== expected) throw new Contradiction(`${key} reads "${found}" instead of "${expected}"`);
    }
    await until(cluster, () => this.#hasCaughtUp());
    await this.#compareStates();
  }

  /** Compares snapshots, which contain store, sessions, counters and digest. */
  async #compareStates(): Promise<void> {
    const states = new Set<string>();
    for (const id of replicaIds) {
      let state = '';
      for await (const { through, chunk } of this.cluster.replica(id).snapshotProvider.chunks())
        state += `${through} ${text(chunk.content)} `;
      states.add(state);
    }
    if (states.size !== 1) throw new Contradiction('the replicas have different states');
  }

  /** Keeps a contradiction for later, because the check runs inside a replica. */
  protected recording(check: () => void): void {
    try {
      check();
    } catch (error) {
      if (!(error instanceof Contradiction)) throw error;
      this.#contradictions.push(error);
    }
  }

  /** All decisions of a slot must have the same value. */
  protected checkDecision(slot: Slot, value: Uint8Array): void {
    const known = this.#decided.get(slot);
    if (known === undefined) this.#decided.set(slot, text(value));
    else if (known !== text(value)) throw new Contradiction(`slot ${slot} is decided with two values`);
  }

  #throwContradiction(): void {
    const [first] = this.#contradictions;
    if (first !== undefined) throw first;
  }
}
