import type { VoterChange } from '../../replica/membership/operations.js';
import type { Replica } from '../../replica/replica.js';
import { incarnation, type ReplicaId } from '../../replicated-log/ids.js';
import { isSettled, latestEpoch, type Membership } from '../../replicated-log/membership.js';
import { Cancellation } from '../../runtime/cancellation.js';
import type { Random } from '../../runtime/random.js';
import type { Simulation } from '../core/simulation.js';
import { replicaOf, type Host } from './voting-host.js';

const intervalMs = 200;
/** The monitor of Paxos takes values from Accept messages, which a single voter does not send. */
const fewestVoters = 2;
/** Other operators wipe a released disk at one of so many looks. Until then its replica may run without the news of its removal. */
const looksUntilWipe = 15;

export interface MemberChangesOptions {
  readonly simulation: Simulation;
  readonly hosts: readonly Host[];
  /** Whether the cluster has removed a replica, and needs its disk no more. */
  readonly isReleased: (id: ReplicaId) => boolean;
  /** Wipes the disk of the host, and lets a new replica join as a learner. */
  readonly rejoin: (host: Host) => void;
}

/**
 * Careless operators. They ask any replica to add, remove and exchange voters, also several at once, and rely on its refusals. They wipe
 * the disk of each removed replica, and start a new learner on it. Hasty ones do so at the moment at which their call returns.
 */
export class MemberChanges {
  readonly #options: MemberChangesOptions;
  readonly #random: Random;
  readonly #ended = new Cancellation();
  readonly #isHasty: boolean;

  constructor(options: MemberChangesOptions) {
    this.#options = options;
    this.#random = options.simulation.randomFor('member changes');
    this.#isHasty = this.#random.below(2) === 0;
    if (this.#random.below(3) === 0) this.#ask((replica) => this.#joinWithoutStart(replica));
    this.#look();
  }

  /** Released machines still join afterwards. */
  end(): void {
    this.#ended.abort();
  }

  #look(): void {
    const { simulation, hosts, isReleased, rejoin } = this.#options;
    for (const host of hosts) {
      if (host.replacement !== undefined || !isReleased(host.id)) continue;
      if (this.#ended.aborted || this.#random.below(looksUntilWipe) === 0) rejoin(host);
    }
    for (let requests = this.#random.below(3); requests > 0 && !this.#ended.aborted; requests -= 1)
      this.#ask((replica) => this.#change(replica));
    simulation.time.schedule(simulation.time.nowMs + intervalMs, () => this.#look());
  }

  #ask(request: (replica: Replica) => Promise<unknown>): void {
    const [running] = this.#some(this.#options.hosts.map(replicaOf), 1);
    running?.process.after(0, () => void request(running.replica).catch(() => undefined));
  }

  /** Leaves a learner that never runs, at the address of another replica. */
  #joinWithoutStart({ memberOperations, registry }: Replica): Promise<unknown> {
    return memberOperations.join(
      incarnation(this.#random.hex(32)),
      registry.addressOf(registry.me),
      this.#ended,
    );
  }

  async #change({ membership, memberOperations }: Replica): Promise<void> {
    const change = this.#draw(membership);
    // A request that waits for the change before could leave too few voters.
    if (!isSettled(membership) || change.add.length + change.remove.length === 0) return;
    await memberOperations.change(change, this.#ended);
    const { counters, time } = this.#options.simulation;
    counters.add('changes of the voters');
    // The replica that has responded may be among the removed ones, so its event ends first.
    if (this.#isHasty) time.schedule(time.nowMs, () => this.#wipe(change.remove));
  }

  #wipe(removed: readonly ReplicaId[]): void {
    const { simulation, hosts, rejoin } = this.#options;
    for (const host of hosts) {
      if (host.replacement !== undefined || !removed.includes(host.id)) continue;
      simulation.counters.add('replicas lost at the response to their removal');
      rejoin(host);
    }
  }

  #draw(membership: Membership): VoterChange {
    const { voters } = latestEpoch(membership);
    const learners = membership.replicas.map(({ id }) => id).filter((id) => !voters.includes(id));
    const add = this.#some(learners, this.#random.below(4));
    const removable = voters.length + add.length - fewestVoters;
    return { add, remove: this.#some(voters, Math.min(this.#random.below(4), removable)) };
  }

  #some<Value>(values: readonly Value[], count: number): Value[] {
    const left = [...values];
    while (left.length > Math.max(0, count)) left.splice(this.#random.below(left.length), 1);
    return left;
  }
}
