import { compareBallots, type Ballot } from '../../replicated-log/ballot.js';
import { replicaId, type Slot } from '../../replicated-log/ids.js';
import type { HardState } from '../../storage/wal/hard-state.js';
import type { LogRecord } from '../../storage/wal/record.js';
import type { LogState } from './accepted-log.js';
import type { OmnipaxosRecord } from './messages.js';
import { omnipaxosRecordFromLog } from './records.js';

/** The state that a replica starts from after a restart. */
export interface RecoveredOmnipaxos {
  readonly log: LogState & { readonly values: Uint8Array[] };
  /** Decided values below the floor that no snapshot covers. Only the state machine needs them. */
  readonly unapplied: Map<Slot, Uint8Array>;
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
 * Rebuilds the state from the records of the log, in order. After damage, the entries before the damaged slots are
 * kept, but the log is not intact until a leader has synchronized it: the lost records may have truncated or replaced
 * any later entry (R6).
 * @param coveredThrough the last slot covered by a local snapshot
 * @throws Error if another engine wrote the log
 */
export function recoverOmnipaxos(
  records: readonly LogRecord[],
  hardState: HardState,
  damage: DamagedSlots | undefined,
  coveredThrough: Slot | undefined,
): RecoveredOmnipaxos {
  const replay = new Replay();
  for (const record of records) {
    const decoded = omnipaxosRecordFromLog(record);
    if (decoded !== undefined) replay.take(decoded);
  }
  const { rangePromise, decidedThrough } = hardState;
  if (rangePromise !== undefined) {
    const { round, replica } = rangePromise;
    replay.take({ kind: 'promise', ballot: { round, replica: replicaId(replica) } });
  }
  const floor = Math.max(hardState.floor, replay.floor);
  const decidedEnd = Math.max(replay.decidedEnd, (decidedThrough ?? -1) + 1);
  const end = Math.max(floor, replay.endFrom(floor, damage?.firstSlot ?? Infinity));
  const unapplied = replay.valuesBetween((coveredThrough ?? -1) + 1, floor);
  const isCovered = unapplied.size >= floor - ((coveredThrough ?? -1) + 1);
  return {
    log: {
      promised: replay.promised,
      accepted: replay.accepted,
      floor,
      values: [...replay.valuesBetween(floor, end).values()],
      decidedEnd: Math.max(floor, Math.min(decidedEnd, end)),
      isIntact: damage === undefined,
    },
    unapplied,
    missingThrough: isCovered ? undefined : floor - 1,
  };
}

/** Replays records in the order in which they were written. */
class Replay {
  floor: Slot = 0;
  decidedEnd: Slot = 0;
  promised: Ballot | undefined;
  accepted: Ballot | undefined;
  readonly #values = new Map<Slot, Uint8Array>();
  #end: Slot = 0;

  take(record: OmnipaxosRecord): void {
    switch (record.kind) {
      case 'promise':
        this.#promise(record.ballot);
        return;
      case 'truncate':
        this.#truncate(record.from);
        this.#accept(record.ballot);
        return;
      case 'entry':
        this.#values.set(record.slot, record.value);
        this.#end = Math.max(this.#end, record.slot + 1);
        this.#accept(record.ballot);
        return;
      case 'decided':
        this.decidedEnd = Math.max(this.decidedEnd, record.decidedEnd);
        return;
      case 'accepted-ballot':
        this.#accept(record.ballot);
        return;
      case 'floor':
        this.floor = Math.max(this.floor, record.floor);
    }
  }

  /** The first missing slot from `first` on, at most `limit`. */
  endFrom(first: Slot, limit: Slot): Slot {
    let end = first;
    while (end < limit && this.#values.has(end)) end += 1;
    return end;
  }

  /** The values of the slots from `first` to `end`, exclusive. Missing slots are skipped. */
  valuesBetween(first: Slot, end: Slot): Map<Slot, Uint8Array> {
    // Without a snapshot, the range covers the whole life of the cluster.
    const inside = [...this.#values].filter(([slot]) => slot >= first && slot < end);
    return new Map(inside.sort(([one], [other]) => one - other));
  }

  /** The slots of a log can have a wide gap where a snapshot was installed. */
  #truncate(from: Slot): void {
    if (this.#end - from <= this.#values.size)
      for (let slot = from; slot < this.#end; slot += 1) this.#values.delete(slot);
    else for (const slot of this.#values.keys()) if (slot >= from) this.#values.delete(slot);
    this.#end = Math.min(this.#end, from);
  }

  #promise(ballot: Ballot): void {
    if (compareBallots(ballot, this.promised) > 0) this.promised = ballot;
  }

  #accept(ballot: Ballot): void {
    this.#promise(ballot);
    if (compareBallots(ballot, this.accepted) > 0) this.accepted = ballot;
  }
}
