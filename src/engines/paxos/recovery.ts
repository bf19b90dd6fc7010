import { compareBallots, type Ballot } from '../../replicated-log/ballot.js';
import type { Slot } from '../../replicated-log/ids.js';
import type { HardState } from '../../storage/wal/hard-state.js';
import type { LogRecord } from '../../storage/wal/record.js';
import { initialAcceptorState, type AcceptorState } from './acceptor.js';
import type { PaxosRecord, SlotRange, Vote } from './messages.js';
import { paxosRecordFromLog } from './records.js';

/** The state that a peer starts from after a restart. */
export interface RecoveredPaxos {
  /** The lowest retained slot, from the persisted floor and never from Done (R10). */
  readonly floor: Slot;
  /**
   * Set if the local snapshot covers slots that the log does not have as decided. `PaxosLog.replay` then raises the
   * floor to this slot before the peer takes part.
   */
  readonly floorToRecord: Slot | undefined;
  /** New ballots use higher rounds only (R4). */
  readonly highestRound: number;
  /** Acceptor states of the slots at or above the floor. */
  readonly instances: Map<Slot, AcceptorState>;
  /** Decided values below the floor that no snapshot covers. Only the state machine needs them. */
  readonly unapplied: Map<Slot, Uint8Array>;
  /**
   * The peer does not vote on slots up to `last` until all of these are decided here: damage may have removed votes
   * (R6).
   */
  readonly abstention: SlotRange | undefined;
  /**
   * State through this slot cannot be rebuilt from the local disk and must be fetched from a peer; undefined if it can.
   */
  readonly missingThrough: Slot | undefined;
}

/** The slots that a damaged part of the log may have touched. */
export interface DamagedSlots {
  readonly firstSlot: Slot;
  readonly lastSlot: Slot;
}

/**
 * Rebuilds the acceptor states from the records of the log, in order.
 * @param coveredThrough the last slot covered by a local snapshot
 * @throws Error if another engine wrote the log
 */
export function recoverPaxos(
  records: readonly LogRecord[],
  hardState: HardState,
  damage: DamagedSlots | undefined,
  coveredThrough: Slot | undefined,
): RecoveredPaxos {
  if (hardState.rangePromise !== undefined) {
    throw new Error('the log has a range promise, which this version of the paxos engine does not make');
  }
  const replay = new Replay();
  for (const record of records) {
    const decoded = paxosRecordFromLog(record);
    if (decoded !== undefined) replay.take(decoded);
  }
  const floor = Math.max(hardState.floor, replay.floor);
  const covered = coveredThrough ?? -1;
  const isDecided = (slot: Slot) => slot < floor || slot <= covered || replay.isDecided(slot);
  return {
    floor,
    floorToRecord: replay.isDecidedBetween(floor, covered) ? undefined : covered + 1,
    highestRound: Math.max(hardState.highestRound, replay.highestRound),
    instances: replay.instancesFrom(floor),
    unapplied: replay.decidedBetween(covered + 1, floor - 1),
    abstention: abstentionOf(damage, replay.missingVotes, isDecided),
    missingThrough: replay.isDecidedBetween(covered + 1, floor - 1) ? undefined : floor - 1,
  };
}

/** Combines the damaged slots with those whose decision refers to a missing vote. Decided slots need no abstention. */
function abstentionOf(
  damage: DamagedSlots | undefined,
  missingVotes: readonly Slot[],
  isDecided: (slot: Slot) => boolean,
): SlotRange | undefined {
  let [first, last] = damage === undefined ? [Infinity, -1] : [damage.firstSlot, damage.lastSlot];
  while (first <= last && isDecided(first)) first += 1;
  if (first > last) [first, last] = [Infinity, -1];
  for (const slot of missingVotes) {
    if (!isDecided(slot)) [first, last] = [Math.min(first, slot), Math.max(last, slot)];
  }
  return first > last ? undefined : { first, last };
}

/** Replays records in the order in which they were written. Duplicate records have no effect. */
class Replay {
  floor: Slot = 0;
  highestRound = 0;
  readonly #instances = new Map<Slot, AcceptorState>();
  readonly #missingVotes = new Set<Slot>();

  take(record: PaxosRecord): void {
    switch (record.kind) {
      case 'floor':
        this.floor = Math.max(this.floor, record.floor);
        return;
      case 'round':
        this.highestRound = Math.max(this.highestRound, record.round);
        return;
      case 'promise':
        this.#open(record.slot, record.ballot, undefined);
        return;
      case 'vote':
        this.#open(record.slot, record.vote.ballot, record.vote);
        return;
      case 'decided':
        this.#decide(record.slot, record.value);
        return;
      case 'decided-vote':
        this.#decideVote(record.slot, record.ballot);
    }
  }

  /** Slots whose decision refers to a vote that is missing from the log. */
  get missingVotes(): readonly Slot[] {
    return [...this.#missingVotes];
  }

  isDecided(slot: Slot): boolean {
    return this.#instances.get(slot)?.phase === 'decided';
  }

  isDecidedBetween(first: Slot, last: Slot): boolean {
    for (let slot = first; slot <= last; slot += 1) if (!this.isDecided(slot)) return false;
    return true;
  }

  instancesFrom(floor: Slot): Map<Slot, AcceptorState> {
    return new Map([...this.#instances].filter(([slot]) => slot >= floor));
  }

  decidedBetween(first: Slot, last: Slot): Map<Slot, Uint8Array> {
    return new Map(
      [...this.#instances].flatMap(([slot, state]) =>
        slot >= first && slot <= last && state.phase === 'decided' ? [[slot, state.value]] : [],
      ),
    );
  }

  #open(slot: Slot, ballot: Ballot, cast: Vote | undefined): void {
    this.highestRound = Math.max(this.highestRound, ballot.round);
    const before = this.#instances.get(slot) ?? initialAcceptorState;
    if (before.phase === 'decided') return;
    const promised = compareBallots(ballot, before.promised) > 0 ? ballot : before.promised;
    const vote = compareBallots(cast?.ballot, before.vote?.ballot) > 0 ? cast : before.vote;
    this.#instances.set(slot, { phase: 'open', promised, vote });
  }

  #decide(slot: Slot, value: Uint8Array): void {
    this.#missingVotes.delete(slot);
    this.#instances.set(slot, { phase: 'decided', value });
  }

  #decideVote(slot: Slot, ballot: Ballot): void {
    const before = this.#instances.get(slot);
    if (before?.phase === 'decided') return;
    if (
      before !== undefined &&
      compareBallots(before.vote?.ballot, ballot) === 0 &&
      before.vote !== undefined
    ) {
      this.#decide(slot, before.vote.value);
      return;
    }
    // The vote existed, so its ballot was promised. Its value is lost.
    this.#open(slot, ballot, undefined);
    this.#missingVotes.add(slot);
  }
}
