import { decodeCommand } from '../../state/parts/command.js';
import type { ApplyObserver } from '../../state/machine.js';
import { epochOfBallot, type Ballot } from '../../replicated-log/ballot.js';
import { majorityOf, type ReplicaId, type Slot } from '../../replicated-log/ids.js';

interface Period {
  readonly firstSlot: Slot;
  readonly voters: readonly ReplicaId[];
}

/** Who decides which slot, computed from the applied commands and their results alone. */
export class Voters {
  readonly #periods: Period[];
  /** The last slot that each replica has had on disk. */
  readonly #durable = new Map<ReplicaId, Slot>();
  readonly #released = new Set<ReplicaId>();
  #applied = -1;
  #isSettled = true;

  constructor(
    founders: readonly ReplicaId[],
    private readonly distanceSlots: number,
    private readonly reportViolation: (check: string, message: string) => void,
  ) {
    this.#periods = [{ firstSlot: 0, voters: founders }];
  }

  readonly observe: ApplyObserver = (slot, commands, results) => {
    if (slot <= this.#applied) return;
    this.#applied = slot;
    for (const [index, bytes] of commands.entries()) {
      const result = results[index];
      if (result?.kind === 'registered' && this.#released.has(result.id))
        this.reportViolation('no id is issued twice', `slot ${slot} registers replica ${result.id} again`);
      if (result?.kind !== 'members-changed') continue;
      const command = decodeCommand(bytes);
      if (command.kind === 'settle-members') this.#settle(slot, command.epoch);
      else if (command.kind === 'change-members') this.#change(slot, command);
    }
  };

  get isSettled(): boolean {
    return this.#isSettled;
  }

  /** Whether a change has removed this learner, or a settled one this voter. */
  isReleased(replica: ReplicaId): boolean {
    return this.#released.has(replica);
  }

  onDurable(replica: ReplicaId, through: Slot | undefined): void {
    if (through !== undefined && through > (this.#durable.get(replica) ?? -1))
      this.#durable.set(replica, through);
  }

  /** Whether some replicas include a majority of the voters of a slot. */
  decides(slot: Slot, replicas: ReadonlySet<ReplicaId>): boolean {
    return includesMajority(
      this.#periods.findLast(({ firstSlot }) => firstSlot <= slot),
      replicas,
    );
  }

  /** As `decides`, for the slots of a ballot of the engine `omnipaxos`. */
  decidesUnder(ballot: Ballot, replicas: ReadonlySet<ReplicaId>): boolean {
    return includesMajority(this.#periods[epochOfBallot(ballot)], replicas);
  }

  /** The first slot that a ballot of `omnipaxos` must not use; Infinity while its epoch is the last one. */
  endOf(ballot: Ballot): Slot {
    return this.#periods[epochOfBallot(ballot) + 1]?.firstSlot ?? Infinity;
  }

  #change(
    slot: Slot,
    { add, remove }: { readonly add: readonly ReplicaId[]; readonly remove: readonly ReplicaId[] },
  ): void {
    const before = this.#periods.at(-1)?.voters ?? [];
    for (const id of remove) if (!before.includes(id)) this.#released.add(id);
    const voters = [...before, ...add].filter((id) => !remove.includes(id));
    if (voters.length === before.length && voters.every((id) => before.includes(id))) return;
    if (!this.#isSettled)
      this.reportViolation(
        'one change of the members at a time',
        `slot ${slot} starts a second membership change`,
      );
    this.#isSettled = false;
    this.#periods.push({ firstSlot: slot + this.distanceSlots, voters });
  }

  #settle(slot: Slot, epoch: number): void {
    const latest = this.#periods.at(-1);
    if (latest === undefined || epoch !== this.#periods.length - 1 || slot < latest.firstSlot) return;
    this.#isSettled = true;
    for (const id of this.#periods.at(-2)?.voters ?? [])
      if (!latest.voters.includes(id)) this.#released.add(id);
    const holders = latest.voters.filter((id) => (this.#durable.get(id) ?? -1) >= latest.firstSlot - 1);
    if (!includesMajority(latest, new Set(holders)))
      this.reportViolation(
        'disks are released after the handover',
        `slot ${slot} settles epoch ${epoch} too early`,
      );
  }
}

const includesMajority = (period: Period | undefined, replicas: ReadonlySet<ReplicaId>): boolean =>
  period !== undefined &&
  period.voters.filter((id) => replicas.has(id)).length >= majorityOf(period.voters.length);
