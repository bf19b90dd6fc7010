import type { Slot } from '../../replicated-log/ids.js';
import { checksumSeed, sectorBytes } from '../bytes.js';
import type { DiskFile } from '../disk.js';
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
  readonly #transactions = new TransactionAssembler();
  readonly #bootCounter: number;
  #file: DiskFile;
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

  /** Writes and syncs one frame. */
  async write(draft: FrameDraft): Promise<void> {
    const { trace } = this.#settings;
    trace('frame-begun');
    const lsn = this.#lastLsn + 1;
    const firstSegment = draft.firstSegment ?? this.#firstSegment;
    const complete = this.#transactions.complete(draft.records, draft.continues);
    const hardState = complete.reduce(foldHardState, this.#hardState);
    const { records, continues } = draft;
    const { bytes, checksum } = this.#encoder.encode({
      lsn,
      previousChecksum: this.#lastChecksum,
      continues,
      firstSegment,
      hardState,
      records,
    });
    await this.#write(`frame ${lsn}`, this.#offset, bytes, () => trace('frame-written'));
    this.#offset += bytes.length;
    this.#lastLsn = lsn;
    this.#lastChecksum = checksum;
    this.#hardState = hardState;
    this.#firstSegment = firstSegment;
    this.#active = {
      number: this.#active.number,
      highestSlot: highestSlotIn(records, this.#active.highestSlot),
    };
    this.#count(records);
    trace('frame-synced');
  }

  /** Seals the active segment and continues in the preallocated segment `number`. */
  async openSegment(number: number): Promise<void> {
    const { clusterId, directoryId, segmentBytes } = this.#settings;
    const sealed = this.#active;
    const end = this.#offset;
    await this.#file.close();
    this.#file = await openActive(this.#settings, number);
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
      predecessor: { number: sealed.number, end },
    });
    // Updated before the write, because a concurrent truncation reads the active and the sealed segments.
    this.#active = { number, highestSlot: -1 };
    this.#sealed = [...this.#sealed, sealed];
    await this.#write('the header', 0, header);
    this.#offset = sectorBytes;
    this.#settings.trace('segment-opened');
  }

  /** Removes the first `count` sealed segments from the list. */
  removeSealed(count: number): void {
    this.#sealed = this.#sealed.slice(count);
  }

  close(): Promise<void> {
    return this.#file.close();
  }

  async #write(
    what: string,
    offset: number,
    bytes: Uint8Array,
    onWritten: () => void = () => undefined,
  ): Promise<void> {
    const file = segmentName(this.#active.number);
    try {
      await this.#file.write(offset, bytes);
    } catch (error) {
      throw new StorageFailure(`writing ${what} to ${file}`, error);
    }
    onWritten();
    await syncFile(this.#file, `${what} in ${file}`);
  }

  #count(records: readonly LogRecord[]): void {
    this.stats.frames += 1;
    this.stats.records += records.length;
    this.stats.payloadBytes += records.reduce((sum, record) => sum + recordBytes(record), 0);
  }
}
