import { compareBallots, type Ballot } from '../../replicated-log/ballot.js';
import type { Slot } from '../../replicated-log/ids.js';
import type { LogView } from './accepted-log.js';

/** A replica has persisted the log below `acceptedEnd` under this ballot. */
interface Vote {
  readonly ballot: Ballot | undefined;
  readonly acceptedEnd: Slot;
}

const endUnder = (vote: Vote, ballot: Ballot): Slot =>
  compareBallots(vote.ballot, ballot) === 0 ? vote.acceptedEnd : 0;

/** The durable votes that a follower knows: its own, and the one that its leader has reported (R28). */
export class KnownVotes {
  /** Undefined from a start with a damaged log until the repaired one is durable, because votes may be missing (R6). */
  #own: Vote | undefined;
  /** Every promise drops it, so it belongs to the promised ballot. */
  #reportedEnd: Slot = 0;

  /** @param recovered the log at the start, all of which is durable */
  constructor(recovered: LogView) {
    if (recovered.isIntact) this.#own = { ballot: recovered.accepted, acceptedEnd: recovered.acceptedEnd };
  }

  onOwnVote(vote: Vote): void {
    this.#own = vote;
  }

  onReport(acceptedEnd: Slot): void {
    this.#reportedEnd = acceptedEnd;
  }

  dropReport(): void {
    this.#reportedEnd = 0;
  }

  /** No process of this replica has decided this slot or a later one with a report of this ballot. Undefined if that is unknown. */
  durableEnd(ballot: Ballot): Slot | undefined {
    return this.#own && endUnder(this.#own, ballot);
  }

  /** The end of the entries that have both votes under the promised ballot. */
  chosenEnd(ballot: Ballot): Slot {
    return Math.min(this.durableEnd(ballot) ?? 0, this.#reportedEnd);
  }
}
