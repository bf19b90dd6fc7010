import { compareBallots, epochOfBallot, type Ballot } from '../../replicated-log/ballot.js';
import type { Slot } from '../../replicated-log/ids.js';
import { checkAccepted, checkDecided, checkFloor, checkPromise, checkReplacement } from './invariants.js';
import type { OmnipaxosRecord } from './messages.js';

/** The log entries in memory: one value per slot, contiguous from the floor. */
export class LogEntries {
  #floor: Slot;
  #values: Uint8Array[];
  #bytes: number;

  constructor(floor: Slot, values: readonly Uint8Array[]) {
    this.#floor = floor;
    this.#values = [...values];
    this.#bytes = bytesOf(values);
  }

  /** The lowest retained slot. */
  get floor(): Slot {
    return this.#floor;
  }

  /** The first slot without an entry. */
  get end(): Slot {
    return this.#floor + this.#values.length;
  }

  get size(): number {
    return this.#values.length;
  }

  get bytes(): number {
    return this.#bytes;
  }

  at(slot: Slot): Uint8Array | undefined {
    return this.#values[slot - this.#floor];
  }

  /** The values from `first` to `end`, as many as fit `limitBytes`, but at least one if there is any. */
  page(first: Slot, limitBytes: number, end: Slot = this.end): Uint8Array[] {
    const page: Uint8Array[] = [];
    let bytes = 0;
    for (let slot = first; slot < end; slot += 1) {
      const value = this.at(slot);
      if (value === undefined) throw new RangeError(`slot ${slot} is below the floor ${this.#floor}`);
      bytes += value.length;
      if (page.length > 0 && bytes > limitBytes) break;
      page.push(value);
    }
    return page;
  }

  append(values: readonly Uint8Array[]): void {
    for (const value of values) {
      this.#values.push(value);
      this.#bytes += value.length;
    }
  }

  /** Drops the entries from `from` to the end. */
  truncate(from: Slot): void {
    this.#bytes -= bytesOf(this.#values.splice(from - this.#floor));
  }

  /** Drops the entries below `floor`. The log becomes empty if it ends below `floor`. */
  discardBelow(floor: Slot): void {
    this.#bytes -= bytesOf(this.#values.splice(0, floor - this.#floor));
    this.#floor = floor;
  }
}

const bytesOf = (values: readonly Uint8Array[]): number =>
  values.reduce((sum, value) => sum + value.length, 0);

/** The persisted state of a replica. */
export interface LogState {
  readonly promised: Ballot | undefined;
  /** The ballot under which the log was last accepted. */
  readonly accepted: Ballot | undefined;
  /** The lowest retained slot. */
  readonly floor: Slot;
  /** The entries from the floor on. */
  readonly values: readonly Uint8Array[];
  readonly decidedEnd: Slot;
  /**
   * False if damage may have removed entries. Such a log is ignored when a new leader chooses the log to adopt, until a
   * leader has synchronized it (R6).
   */
  readonly isIntact: boolean;
}

export const emptyLog: LogState = {
  promised: undefined,
  accepted: undefined,
  floor: 0,
  values: [],
  decidedEnd: 0,
  isIntact: true,
};

/**
 * The state that a Sequence Paxos replica persists: its promise, its log, and the decided index. Every change checks
 * the invariants and returns the records that persist it.
 */
export class AcceptedLog {
  readonly entries: LogEntries;
  promised: Ballot | undefined;
  accepted: Ballot | undefined;
  /** The first slot without an entry. */
  acceptedEnd: Slot;
  decidedEnd: Slot;
  isIntact: boolean;
  #recordedDecidedEnd: Slot;

  constructor(state: LogState) {
    this.entries = new LogEntries(state.floor, state.values);
    this.promised = state.promised;
    this.accepted = state.accepted;
    this.decidedEnd = state.decidedEnd;
    this.isIntact = state.isIntact;
    this.acceptedEnd = this.entries.end;
    this.#recordedDecidedEnd = state.decidedEnd;
  }

  get floor(): Slot {
    return this.entries.floor;
  }

  /** The first promise of an epoch makes the end of the one before durable: a restart must not go back to it (R20). */
  promise(ballot: Ballot): OmnipaxosRecord[] {
    checkPromise(this.promised, ballot);
    const isNewEpoch =
      epochOfBallot(ballot) > (this.promised === undefined ? 0 : epochOfBallot(this.promised));
    this.promised = ballot;
    const records: OmnipaxosRecord[] = [{ kind: 'promise', ballot }];
    return isNewEpoch ? [...records, { kind: 'decided', decidedEnd: this.decidedEnd }] : records;
  }

  /**
   * Adopts a leader's log: replaces the entries from `from` on by `values` and accepts the whole log under `ballot`.
   * The records must be written atomically.
   */
  replace(ballot: Ballot, from: Slot, values: readonly Uint8Array[]): OmnipaxosRecord[] {
    checkAccepted(this.promised, this.accepted, ballot);
    // Decided entries are the same in both logs, and logs accepted under one ballot are prefixes of one log.
    const isSameLog = this.isIntact && compareBallots(ballot, this.accepted) === 0;
    const kept = Math.max(from, isSameLog ? this.acceptedEnd : this.decidedEnd);
    checkReplacement(this.decidedEnd, this.acceptedEnd, kept);
    this.entries.truncate(kept);
    this.acceptedEnd = kept;
    this.accepted = ballot;
    this.isIntact = true;
    return [{ kind: 'truncate', from: kept, ballot }, ...this.append(ballot, values.slice(kept - from))];
  }

  append(ballot: Ballot, values: readonly Uint8Array[]): OmnipaxosRecord[] {
    checkAccepted(this.promised, this.accepted, ballot);
    const first = this.acceptedEnd;
    this.entries.append(values);
    this.acceptedEnd += values.length;
    return values.map((value, index) => ({ kind: 'entry', slot: first + index, ballot, value }));
  }

  /** Marks the entries below `end` as decided, as far as the log reaches. */
  decide(end: Slot): void {
    const decidedEnd = Math.min(end, this.acceptedEnd);
    if (decidedEnd <= this.decidedEnd) return;
    checkDecided(this.decidedEnd, decidedEnd, this.acceptedEnd);
    this.decidedEnd = decidedEnd;
  }

  /** Returns the record of the decided index, if that has risen since the last call. No message depends on this record. */
  takeDecided(): OmnipaxosRecord[] {
    const { decidedEnd } = this;
    if (decidedEnd === this.#recordedDecidedEnd) return [];
    this.#recordedDecidedEnd = decidedEnd;
    return [{ kind: 'decided', decidedEnd }];
  }

  /** Drops the entries below `floor`, which must be on disk already (R3). */
  discardBelow(floor: Slot): void {
    if (floor <= this.floor) return;
    checkFloor(this.floor, floor, this.decidedEnd);
    this.entries.discardBelow(floor);
  }

  /** Continues from a snapshot through `through`. The floor above it is on disk already (R12). */
  installSnapshot(through: Slot): void {
    const floor = through + 1;
    this.decidedEnd = Math.max(this.decidedEnd, floor);
    if (floor > this.floor) this.entries.discardBelow(floor);
    this.acceptedEnd = this.entries.end;
  }
}

export type LogView = Readonly<
  Pick<AcceptedLog, 'entries' | 'floor' | 'promised' | 'accepted' | 'acceptedEnd' | 'decidedEnd' | 'isIntact'>
>;
