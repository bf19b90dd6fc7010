import { StorageDamage } from '../errors.js';
import type { FrameHeader, SlotRange } from './frame.js';
import { initialHardState, type HardState } from './hard-state.js';
import { joinLongRecords } from './long-records.js';
import { readRecords, RecordFormatError, type LogRecord } from './record.js';
import type { ScannedFrame } from './segment-scan.js';
import { TransactionAssembler } from './transactions.js';

/** Decodes the records of successive frames. */
export class FrameReader {
  readonly records: LogRecord[] = [];
  readonly #transactions = new TransactionAssembler();
  /** The slots that damaged frames refer to. */
  damage: SlotRange | undefined;
  /** The hard state after the last frame. */
  hardState: HardState = initialHardState;

  /**
   * Returns the records of the frame; none if it is damaged.
   * @throws StorageDamage if the frame is damaged and its slots are unknown, or if another version wrote it
   */
  read(file: string, { header, offset, payload }: ScannedFrame): readonly LogRecord[] {
    const records = payload && decode(file, header, offset, payload);
    if (records === undefined) this.#recordDamage(file, header, offset);
    else
      for (const record of joinLongRecords(this.#transactions.complete(records, header.continues)))
        this.records.push(record);
    this.hardState = header.hardState;
    return records ?? [];
  }

  /** Tolerates a damaged frame if its header bounds the slots to recover from the peers (R6). */
  #recordDamage(file: string, { lsn, slots, irreparable }: FrameHeader, offset: number): void {
    if (irreparable || slots === undefined) {
      const why = irreparable
        ? 'it holds records that cannot be recovered'
        : 'its header does not identify the affected slots';
      throw new StorageDamage(file, `frame ${lsn} at offset ${offset} is damaged, and ${why}`);
    }
    this.damage = {
      firstSlot: Math.min(this.damage?.firstSlot ?? slots.firstSlot, slots.firstSlot),
      lastSlot: Math.max(this.damage?.lastSlot ?? slots.lastSlot, slots.lastSlot),
    };
  }
}

/** @throws StorageDamage */
function decode(file: string, { lsn }: FrameHeader, offset: number, payload: Buffer): LogRecord[] {
  try {
    return readRecords(payload);
  } catch (error) {
    if (!(error instanceof RecordFormatError)) throw error;
    const problem = `frame ${lsn} at offset ${offset}: ${error.message}`;
    throw error.isUnknownKind
      ? new StorageDamage(file, problem, 'Start it with the version of Synod that wrote it')
      : new StorageDamage(file, problem);
  }
}
