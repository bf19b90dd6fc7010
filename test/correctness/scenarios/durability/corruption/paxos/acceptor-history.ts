import type {
  Accept,
  AcceptReply,
  Prepare,
  PrepareReply,
  Vote,
} from '../../../../../../src/engines/paxos/messages.js';
import { paxosRecordFromLog } from '../../../../../../src/engines/paxos/records.js';
import type { RecoveredPaxos } from '../../../../../../src/engines/paxos/recovery.js';
import { compareBallots, type Ballot } from '../../../../../../src/replicated-log/ballot.js';
import type { Slot } from '../../../../../../src/replicated-log/ids.js';
import { Contradiction } from '../contradiction.js';
import type { RecoveredDirectory } from '../recovered-directory.js';

interface SlotHistory {
  readonly promised: Ballot | undefined;
  readonly vote: Vote | undefined;
}

const same = (left: Uint8Array, right: Uint8Array): boolean => Buffer.compare(left, right) === 0;
const text = (ballot: Ballot | undefined): string =>
  ballot === undefined ? 'none' : `${ballot.round}.${ballot.replica}`;

/**
 * All promises and votes of an acceptor, including decided slots, as recovered from an intact directory. The acceptor
 * must not contradict them after a restart.
 */
export class AcceptorHistory {
  readonly highestRound: number;
  readonly #floor: Slot;
  readonly #slots = new Map<Slot, SlotHistory>();

  constructor({ log, start }: RecoveredDirectory<RecoveredPaxos>) {
    this.highestRound = start.recovered.highestRound;
    this.#floor = start.recovered.floor;
    for (const record of log.records) {
      const own = paxosRecordFromLog(record);
      if (own?.kind === 'promise') this.#add(own.slot, own.ballot, undefined);
      if (own?.kind === 'vote') this.#add(own.slot, own.vote.ballot, own.vote);
    }
  }

  /** The highest slot with a vote. */
  get lastVote(): Slot {
    return Math.max(...[...this.#slots].flatMap(([slot, { vote }]) => (vote === undefined ? [] : [slot])));
  }

  /** Slots from `first` with a promise or vote. */
  promisesFrom(first: Slot): readonly { readonly slot: Slot; readonly promised: Ballot | undefined }[] {
    return [...this.#slots].flatMap(([slot, { promised }]) => (slot >= first ? [{ slot, promised }] : []));
  }

  /** Verifies the promises and votes with which a replica would start. @throws Contradiction */
  checkRecovered({ start }: RecoveredDirectory<RecoveredPaxos>): void {
    const { recovered: paxos, loadedThrough = -1 } = start;
    if (paxos.highestRound < this.highestRound) {
      throw new Contradiction(`the highest round is ${paxos.highestRound} instead of ${this.highestRound}`);
    }
    if (paxos.floor < this.#floor)
      throw new Contradiction(`the floor is ${paxos.floor} instead of ${this.#floor}`);
    const uncheckedThrough = Math.max(paxos.floor - 1, paxos.abstention?.last ?? -1, loadedThrough);
    for (const [slot, { promised, vote }] of this.#slots) {
      if (slot <= uncheckedThrough) continue;
      const found = paxos.instances.get(slot);
      if (found?.phase === 'decided') continue;
      if (compareBallots(found?.promised, promised) < 0) {
        throw new Contradiction(
          `slot ${slot}: promise ${text(promised)} is lost, and the replica does not abstain`,
        );
      }
      this.#checkVote(slot, vote, found?.vote);
    }
  }

  /** @throws Contradiction */
  checkPrepareReply({ slot, ballot }: Prepare, reply: PrepareReply): void {
    const known = this.#slots.get(slot);
    if (known === undefined || reply.kind !== 'promise') return;
    if (compareBallots(ballot, known.promised) < 0) {
      throw new Contradiction(`slot ${slot}: ${text(ballot)} was promised after ${text(known.promised)}`);
    }
    this.#checkVote(slot, known.vote, reply.vote);
  }

  /** @throws Contradiction */
  checkAcceptReply({ slot, ballot, value }: Accept, reply: AcceptReply): void {
    const known = this.#slots.get(slot);
    if (known === undefined || reply.kind !== 'accept-ok') return;
    if (compareBallots(ballot, known.promised) < 0) {
      throw new Contradiction(
        `slot ${slot}: a vote under ${text(ballot)} after the promise ${text(known.promised)}`,
      );
    }
    this.#checkVote(slot, known.vote, { ballot, value });
  }

  /** The current vote must be the earlier one or have a higher ballot. */
  #checkVote(slot: Slot, earlier: Vote | undefined, current: Vote | undefined): void {
    const order = compareBallots(current?.ballot, earlier?.ballot);
    if (order < 0)
      throw new Contradiction(`slot ${slot}: vote ${text(earlier?.ballot)} became ${text(current?.ballot)}`);
    if (
      order === 0 &&
      earlier !== undefined &&
      current !== undefined &&
      !same(earlier.value, current.value)
    ) {
      throw new Contradiction(`slot ${slot}: two values under ballot ${text(earlier.ballot)}`);
    }
  }

  #add(slot: Slot, ballot: Ballot, cast: Vote | undefined): void {
    const before = this.#slots.get(slot);
    const promised = compareBallots(ballot, before?.promised) > 0 ? ballot : before?.promised;
    const vote = compareBallots(cast?.ballot, before?.vote?.ballot) > 0 ? cast : before?.vote;
    this.#slots.set(slot, { promised, vote });
  }
}
