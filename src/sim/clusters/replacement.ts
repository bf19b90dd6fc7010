import type { MemberOperations } from '../../replica/membership/operations.js';
import type { Replica } from '../../replica/replica.js';
import { incarnation, type Incarnation, type ReplicaId } from '../../replicated-log/ids.js';
import { isSettled, latestEpoch } from '../../replicated-log/membership.js';
import { Cancellation, type CancelSignal } from '../../runtime/cancellation.js';
import type { Simulation } from '../core/simulation.js';
import type { Host } from './voting-host.js';

/** Interval at which the operator looks at the cluster. */
const intervalMs = 200;
/** The operator repeats a request without an answer after this time, at any replica. */
const patienceMs = 2000;

export interface ReplacementOptions {
  readonly simulation: Simulation;
  /** Its machine has lost its disk. */
  readonly host: Host;
  /** Whether the lost replica was removed before, so that the new one stays a learner. */
  readonly isRemoved: boolean;
  /** A replica that serves; undefined if there is none now. */
  readonly anyReplica: () => Replica | undefined;
  readonly hosts: readonly Host[];
  /** Starts the new replica. */
  readonly boot: () => void;
}

/** An operator who replaces a replica that has lost its directory by a new member on the same machine. */
export class Replacement {
  readonly #options: ReplacementOptions;
  readonly #lost: ReplicaId;
  readonly #directory: Incarnation;
  #askedMs = -Infinity;
  #asking = new Cancellation();
  #isCancelled = false;

  constructor(options: ReplacementOptions) {
    this.#options = options;
    const { simulation, host } = options;
    this.#lost = host.id;
    this.#directory = incarnation(
      simulation.randomFor(`replacement of ${host.id} at ${host.machine.host}`).hex(32),
    );
    host.machine.retiredReason = 'its replica is being replaced';
  }

  /** Asks the cluster for each step until the change is settled. */
  begin(): void {
    if (this.#isCancelled || this.#isOver()) return;
    const { time } = this.#options.simulation;
    const replica = this.#options.anyReplica();
    if (replica !== undefined && time.nowMs - this.#askedMs >= patienceMs) {
      this.#askedMs = time.nowMs;
      this.#asking.abort();
      this.#asking = new Cancellation();
      void this.#ask(replica, this.#asking)
        .catch(() => undefined)
        .then(() => (this.#askedMs = -Infinity));
    }
    time.schedule(time.nowMs + intervalMs, () => this.begin());
  }

  /** Another cluster takes the place of this one. */
  cancel(): void {
    this.#isCancelled = true;
  }

  get #hasJoined(): boolean {
    return this.#options.host.id !== this.#lost;
  }

  #isOver(): boolean {
    const { simulation, host, anyReplica } = this.#options;
    const membership = anyReplica()?.membership;
    if (!this.#hasJoined || membership === undefined || !isSettled(membership)) return false;
    const { voters } = latestEpoch(membership);
    if (!voters.includes(host.id) || voters.includes(this.#lost)) return false;
    simulation.counters.add('replicas replaced');
    host.replacement = undefined;
    host.machine.injectedFaults.delete('lost-directory');
    return true;
  }

  async #ask({ memberOperations, membership }: Replica, signal: CancelSignal): Promise<void> {
    const { host, hosts } = this.#options;
    // No change is possible beside a voter that was lost before its registration (R19).
    const unregistered = membership.replicas
      .filter(({ directory }) => directory === undefined)
      .map(({ id }) => id);
    const blocking = hosts.filter(
      ({ id, machine }) => machine.retiredReason !== undefined && unregistered.includes(id),
    );
    const remove = [this.#lost, ...blocking.map(({ id }) => id)];
    if (this.#hasJoined) await memberOperations.change({ add: [host.id], remove }, signal);
    else await this.#join(memberOperations, signal);
  }

  async #join(memberOperations: MemberOperations, signal: CancelSignal): Promise<void> {
    const { host, boot } = this.#options;
    const cluster = await memberOperations.join(this.#directory, host.machine.host, signal);
    // An earlier request may have been answered meanwhile.
    if (this.#isCancelled || this.#hasJoined) return;
    host.id = cluster.replica;
    host.joined = { cluster, directory: this.#directory };
    host.machine.retiredReason = undefined;
    boot();
    if (!this.#options.isRemoved) return;
    this.cancel();
    host.replacement = undefined;
  }
}
