import type { Slot } from '../../replicated-log/ids.js';
import { checksumSeed, sectorBytes } from '../bytes.js';
import { NoSpaceError, type DiskFile } from '../disk.js';
import { StorageFailure } from '../errors.js';
import { syncFile } from '../file-operations.js';
import type { FrameDraft } from './append-queue.js';
import { FrameEncoder, frameHeaderBytes } from './frame.js';
import { foldHardState, type HardState } from './hard-state.js';
import type { LogSettings } from './options.js';
import { recordBytes, type LogRecord, type RecordKind } from './record.js';
import { writeSegmentHeader } from './segment-header.js';
import { segmentName } from './segment-names.js';
import { TransactionAssembler } from './transactions.js';

export interface SegmentInfo {
  readonly number: number;
  /** The highest slot of a vote, decision or truncation in the segment; −1 if there is none. */
  readonly highestSlot: Slot;
}

/** State from which the log continues after creation or recovery. */
export interface ResumePoint {
  readonly active: SegmentInfo;
  /** Offset of the next frame in the active segment. */
  readonly offset: number;
  readonly sealed: readonly SegmentInfo[];
  readonly lastLsn: number;
  readonly lastChecksum: number;
  readonly hardState: HardState;
  readonly firstSegment: number;
  readonly bootCounter: number;
}

/** A frame, and the state of the log after it. */
interface EncodedFrame {
  readonly bytes: Uint8Array;
  readonly lsn: number;
  readonly checksum: number;
  readonly records: readonly LogRecord[];
  readonly hardState: HardState;
  readonly firstSegment: number;
  readonly transactions: TransactionAssembler;
}

/**
 * Kinds that keep their segment until a snapshot covers their slot. Promises are appended again instead (R5).
 */
const retainsSegment = (kind: RecordKind): boolean =>
  kind === 'vote' || kind === 'decided' || kind === 'truncate';

/** Returns the highest slot of a record that retains its segment, but at least `highest`. */
export function highestSlotIn(records: readonly LogRecord[], highest: Slot): Slot {
  return records.reduce((top, { kind, slot }) => (retainsSegment(kind) && slot > top ? slot : top), highest);
}

/** Opens a segment for writes. Its size never changes, so a sync of the data suffices. */
const openActive = ({ disk }: LogSettings, number: number): Promise<DiskFile> =>
  disk.open(segmentName(number), { syncsEachWrite: true });

/** Appends frames to the active segment. Calls must not overlap, and none may follow a failure. */
export class SegmentWriter {
  readonly #settings: LogSettings;
  readonly #encoder: FrameEncoder;
  #transactions = new TransactionAssembler();
  readonly #bootCounter: number;
  #file: DiskFile;
  #isOpen = true;
  /** The header of the active segment, from a refused write until that segment is created. */
  #unwrittenHeader: Uint8Array | undefined;
  #active: SegmentInfo;
  #sealed: readonly SegmentInfo[];
  #offset: number;
  #lastLsn: number;
  #lastChecksum: number;
  #hardState: HardState;
  #firstSegment: number;
  readonly stats = { frames: 0, records: 0, payloadBytes: 0 };

  private constructor(settings: LogSettings, start: ResumePoint, file: DiskFile) {
    this.#settings = settings;
    this.#encoder = new FrameEncoder(checksumSeed(settings.directoryId));
    this.#bootCounter = start.bootCounter;
    this.#file = file;
    this.#active = start.active;
    this.#sealed = start.sealed;
    this.#offset = start.offset;
    this.#lastLsn = start.lastLsn;
    this.#lastChecksum = start.lastChecksum;
    this.#hardState = start.hardState;
    this.#firstSegment = start.firstSegment;
  }

  static async open(settings: LogSettings, start: ResumePoint): Promise<SegmentWriter> {
    return new SegmentWriter(settings, start, await openActive(settings, start.active.number));
  }

  /** Upper bound of the records in any frame, in bytes. */
  static payloadLimit({ segmentBytes, frameLimitBytes }: LogSettings): number {
    return Math.min(segmentBytes - sectorBytes, frameLimitBytes) - frameHeaderBytes;
  }

  /** Upper bound of the records in the next frame of the active segment, in bytes. */
  get freeBytes(): number {
    if (this.isInterrupted) return 0;
    const left = this.#settings.segmentBytes - this.#offset - frameHeaderBytes;
    return Math.min(left, SegmentWriter.payloadLimit(this.#settings));
  }

  /** LSN of the last synced frame; 0 if there is none. */
  get durableLsn(): number {
    return this.#lastLsn;
  }

  /** The hard state after the last synced frame. */
  get hardState(): HardState {
    return this.#hardState;
  }

  get bootCounter(): number {
    return this.#bootCounter;
  }

  get activeNumber(): number {
    return this.#active.number;
  }

  /** The segments before the active one, oldest first. */
  get sealed(): readonly SegmentInfo[] {
    return this.#sealed;
  }

  /** Whether a write was refused for lack of space. The log then continues only with `resume`. */
  get isInterrupted(): boolean {
    return this.#unwrittenHeader !== undefined;
  }

  /** Writes and syncs one frame. Returns false if the disk has no space for it, which ends the segment before it. */
  async write(draft: FrameDraft): Promise<boolean> {
    const { trace } = this.#settings;
    trace('frame-begun');
    const frame = this.#encode(draft);
    if (!(await this.#write(`frame ${frame.lsn}`, this.#offset, frame.bytes, () => trace('frame-written')))) {
      this.#unwrittenHeader = this.#seal(this.#active.number + 1);
      return false;
    }
    this.#advance(frame);
    return true;
  }

  /** Seals the active segment and continues in the preallocated segment `number`, unless that interrupts the log. */
  async openSegment(number: number): Promise<void> {
    await this.#switchFile(number);
    const header = this.#seal(number);
    if (await this.#write('the header', 0, header)) this.#settings.trace('segment-opened');
    else this.#unwrittenHeader = header;
  }

  /**
   * Continues an interrupted log as a start does: in a new file that is synced, with its header and a frame, before it
   * gets its name. Returns false if there is still no space.
   */
  async resume(
    draft: FrameDraft,
    create: (number: number, head: Uint8Array) => Promise<boolean>,
  ): Promise<boolean> {
    if (this.#unwrittenHeader === undefined) throw new Error('the log is not interrupted');
    const { number } = this.#active;
    const frame = this.#encode(draft);
    // An open file would keep its space after its removal.
    await this.close();
    if (!(await create(number, Buffer.concat([this.#unwrittenHeader, frame.bytes])))) return false;
    await this.#switchFile(number);
    this.#unwrittenHeader = undefined;
    this.#settings.trace('segment-opened');
    this.#advance(frame);
    return true;
  }

  /** Removes the first `count` sealed segments from the list. */
  removeSealed(count: number): void {
    this.#sealed = this.#sealed.slice(count);
  }

  async close(): Promise<void> {
    if (!this.#isOpen) return;
    this.#isOpen = false;
    await this.#file.close();
  }

  async #switchFile(number: number): Promise<void> {
    await this.close();
    this.#file = await openActive(this.#settings, number);
    this.#isOpen = true;
  }

  /** Changes no state, because the write of the frame may be refused. */
  #encode({ records, continues, firstSegment = this.#firstSegment }: FrameDraft): EncodedFrame {
    const lsn = this.#lastLsn + 1;
    const transactions = this.#transactions.copy();
    const hardState = transactions.complete(records, continues).reduce(foldHardState, this.#hardState);
    const previousChecksum = this.#lastChecksum;
    const content = { lsn, previousChecksum, continues, firstSegment, hardState, records };
    const { bytes, checksum } = this.#encoder.encode(content);
    return { lsn, firstSegment, hardState, records, bytes, checksum, transactions };
  }

  /** Moves past a synced frame. */
  #advance(frame: EncodedFrame): void {
    this.#offset += frame.bytes.length;
    this.#lastLsn = frame.lsn;
    this.#lastChecksum = frame.checksum;
    this.#hardState = frame.hardState;
    this.#firstSegment = frame.firstSegment;
    this.#transactions = frame.transactions;
    this.#active = {
      number: this.#active.number,
      highestSlot: highestSlotIn(frame.records, this.#active.highestSlot),
    };
    this.#count(frame.records);
    this.#settings.trace('frame-synced');
  }

  /**
   * Ends the active segment after its last synced frame, and returns the header of its successor. Called before the
   * header is written, because a concurrent truncation reads the active and the sealed segments.
   */
  #seal(number: number): Uint8Array {
    const { clusterId, directoryId, segmentBytes } = this.#settings;
    const header = writeSegmentHeader({
      clusterId,
      directoryId,
      segmentBytes,
      number,
      bootCounter: this.#bootCounter,
      firstLsn: this.#lastLsn + 1,
      previousChecksum: this.#lastChecksum,
      hardState: this.#hardState,
      firstSegment: this.#firstSegment,
      predecessor: { number: this.#active.number, end: this.#offset },
    });
    this.#sealed = [...this.#sealed, this.#active];
    this.#active = { number, highestSlot: -1 };
    this.#offset = sectorBytes;
    return header;
  }

  /** Returns false if the disk refuses the write for lack of space. Any of its sectors may have been written. */
  async #write(
    what: string,
    offset: number,
    bytes: Uint8Array,
    onWritten: () => void = () => undefined,
  ): Promise<boolean> {
    const file = segmentName(this.#active.number);
    try {
      await this.#file.write(offset, bytes);
    } catch (error) {
      if (error instanceof NoSpaceError) return false;
      throw new StorageFailure(`writing ${what} to ${file}`, error);
    }
    onWritten();
    await syncFile(this.#file, `${what} in ${file}`);
    return true;
  }

  #count(records: readonly LogRecord[]): void {
    this.stats.frames += 1;
    this.stats.records += records.length;
    this.stats.payloadBytes += records.reduce((sum, record) => sum + recordBytes(record), 0);
  }
}
