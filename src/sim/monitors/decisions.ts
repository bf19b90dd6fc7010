import { formatBallot, type Ballot } from '../../replicated-log/ballot.js';
import type { ReplicaId, Slot } from '../../replicated-log/ids.js';
import type { MonitorOptions } from './monitor.js';

const isBallot = (value: unknown): value is Ballot =>
  value instanceof Object && 'round' in value && 'replica' in value;

/**
 * Checks the decisions and reads of OmniPaxos replicas when they happen, because a follower announces neither (R28). A client would notice
 * an early decision or a short read index only after further faults.
 */
export class DecisionMonitor {
  /** The durable votes of each replica, by ballot. */
  readonly #votes = new Map<string, Map<ReplicaId, Slot>>();
  /** The slots below it were decided before the run, which began with a backup or with stored disks. Undefined before the first Prepare. */
  #firstSlot: Slot | undefined;
  readonly #reporters = new Set<ReplicaId>();
  #chosenEnd: Slot = 0;
  #decidedEnd: Slot = 0;
  /** What had been decided when a round of reads began, by replica and round. */
  readonly #rounds = new Map<string, Slot>();

  constructor(private readonly options: MonitorOptions) {}

  /** Only the first such message of a replica is believed, because it shows what its disk had. */
  onPrepareOrPromise(me: ReplicaId, decidedEnd: Slot): void {
    if (this.#reporters.has(me)) return;
    this.#reporters.add(me);
    this.#firstSlot = Math.max(this.#firstSlot ?? 0, decidedEnd);
  }

  onDurableVote(me: ReplicaId, ballot: Ballot, acceptedEnd: Slot): void {
    const votes = this.#votes.get(formatBallot(ballot)) ?? new Map<ReplicaId, Slot>();
    this.#votes.set(formatBallot(ballot), votes.set(me, Math.max(votes.get(me) ?? 0, acceptedEnd)));
    for (const end of votes.values()) {
      if (end <= this.#chosenEnd) continue;
      const voters = [...votes].flatMap(([id, other]) => (other >= end ? [id] : []));
      if (this.options.voters.decidesUnder(ballot, new Set(voters))) this.#chosenEnd = end;
    }
  }

  onEvent(me: ReplicaId, event: string, details: Readonly<Record<string, unknown>>): void {
    const { ballot, acceptedEnd, through, floor, number, reach } = details;
    if (event === 'own-vote-counted' || event === 'accepted-sent') {
      if (isBallot(ballot)) this.onDurableVote(me, ballot, Number(acceptedEnd));
    } else if (event === 'decided') this.#onDecided(me, Number(through) + 1);
    // Snapshots are checked by their digests.
    else if (event === 'snapshot-floor-synced') this.#chosenEnd = Math.max(this.#chosenEnd, Number(floor));
    else if (event === 'barrier-asked') this.#rounds.set(`${me} ${Number(number)}`, this.#decidedEnd);
    else if (event === 'barrier-passed') this.#onRead(me, `${me} ${Number(number)}`, Number(reach) + 1);
  }

  #onDecided(me: ReplicaId, end: Slot): void {
    this.#decidedEnd = Math.max(this.#decidedEnd, end);
    if (end <= Math.max(this.#chosenEnd, this.#firstSlot ?? Infinity)) return;
    this.options.reportViolation(
      'a majority decides',
      `replica ${me} decided slot ${end - 1}, but no majority has persisted slot ${this.#chosenEnd} under one ballot`,
    );
  }

  #onRead(me: ReplicaId, round: string, end: Slot): void {
    const decidedEnd = this.#rounds.get(round) ?? 0;
    this.#rounds.delete(round);
    if (end >= decidedEnd) return;
    this.options.reportViolation(
      'a read covers all earlier decisions',
      `a read at replica ${me} waited for the slots below ${end}, but slot ${decidedEnd - 1} was decided before it began`,
    );
  }
}
