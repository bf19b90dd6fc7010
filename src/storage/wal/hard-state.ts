import type { Slot } from '../../replicated-log/ids.js';
import { readUint64, writeUint64 } from '../bytes.js';
import type { LogRecord } from './record.js';

/** State that must survive the loss of any record. Stored in the header of every frame and segment. */
export interface HardState {
  /** The highest round persisted. New ballots use higher rounds (R4). */
  readonly highestRound: number;
  /** The lowest retained slot; lower slots are truncated. */
  readonly floor: Slot;
  readonly decidedThrough: Slot | undefined;
  readonly rangePromise:
    | { readonly from: Slot; readonly round: number; readonly replica: number }
    | undefined;
}

export const initialHardState: HardState = {
  highestRound: 0,
  floor: 0,
  decidedThrough: undefined,
  rangePromise: undefined,
};

/** Applies one record. */
export function foldHardState(state: HardState, { kind, slot, round, replica }: LogRecord): HardState {
  // The round of this kind is a boot counter.
  if (kind === 'peer-lsn') return state;
  return {
    highestRound: Math.max(state.highestRound, round),
    floor: kind === 'floor' ? Math.max(state.floor, slot) : state.floor,
    decidedThrough:
      kind === 'decided-through' ? Math.max(state.decidedThrough ?? slot, slot) : state.decidedThrough,
    rangePromise: kind === 'range-promise' ? { from: slot, round, replica } : state.rangePromise,
  };
}

/** Encoded size of a hard state. */
export const hardStateBytes = 52;

const hasDecidedThrough = 1;
const hasRangePromise = 2;

export function writeHardState(target: DataView, state: HardState, offset: number): void {
  const { decidedThrough, rangePromise } = state;
  const flags =
    (decidedThrough === undefined ? 0 : hasDecidedThrough) |
    (rangePromise === undefined ? 0 : hasRangePromise);
  target.setUint32(offset, flags, true);
  writeUint64(target, state.highestRound, offset + 4);
  writeUint64(target, state.floor, offset + 12);
  writeUint64(target, decidedThrough ?? 0, offset + 20);
  writeUint64(target, rangePromise?.from ?? 0, offset + 28);
  writeUint64(target, rangePromise?.round ?? 0, offset + 36);
  writeUint64(target, rangePromise?.replica ?? 0, offset + 44);
}

export function readHardState(source: Buffer, offset: number): HardState {
  const flags = source.readUInt32LE(offset);
  return {
    highestRound: readUint64(source, offset + 4),
    floor: readUint64(source, offset + 12),
    decidedThrough: (flags & hasDecidedThrough) === 0 ? undefined : readUint64(source, offset + 20),
    rangePromise:
      (flags & hasRangePromise) === 0
        ? undefined
        : {
            from: readUint64(source, offset + 28),
            round: readUint64(source, offset + 36),
            replica: readUint64(source, offset + 44),
          },
  };
}
