import type { Slot } from '../../replicated-log/ids.js';
import { LogSyncs } from '../../runtime/write-pace.js';
import { checksumSeed, sectorBytes } from '../bytes.js';
import { NoSpaceError, type DiskFile } from '../disk.js';
import { StorageFailure } from '../errors.js';
import type { FrameDraft } from './append-queue.js';
import { FrameEncoder, frameHeaderBytes, type EncodedFrame, type LogEnd } from './frame.js';
import type { HardState } from './hard-state.js';
import type { LogSettings } from './options.js';
import { retainsSegment, type LogRecord } from './record.js';
import { writeSegmentHeader } from './segment-header.js';
import { segmentName } from './segment-names.js';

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
  readonly #bootCounter: number;
  #file: DiskFile;
  #isOpen = true;
  /** The header of the active segment, from a refused write until that segment is created. */
  #unwrittenHeader: Uint8Array | undefined;
  #active: SegmentInfo;
  #sealed: readonly SegmentInfo[];
  #offset: number;
  #writingBytes = 0;
  /** The state after the last synced frame. */
  #end: LogEnd;
  /** Upper bound of the records in any frame, in bytes. */
  readonly payloadLimitBytes: number;
  readonly syncs: LogSyncs;
  readonly stats = { frames: 0, records: 0, payloadBytes: 0 };
  #statsAtSeal = { ...this.stats };
  /** Of the records in a frame of the last segment that this process has sealed. */
  meanFrameBytes = 0;

  private constructor(settings: LogSettings, start: ResumePoint, file: DiskFile) {
    this.#settings = settings;
    this.syncs = new LogSyncs(settings.clock);
    this.#encoder = new FrameEncoder(checksumSeed(settings.directoryId));
    this.#bootCounter = start.bootCounter;
    this.#file = file;
    this.#active = start.active;
    this.#sealed = start.sealed;
    this.#offset = start.offset;
    const { lastLsn: lsn, lastChecksum: checksum, firstSegment, hardState } = start;
    this.#end = { lsn, checksum, firstSegment, hardState, pendingHardState: hardState };
    this.payloadLimitBytes =
      Math.min(settings.segmentBytes - sectorBytes, settings.frameLimitBytes) - frameHeaderBytes;
  }

  static async open(settings: LogSettings, start: ResumePoint): Promise<SegmentWriter> {
    return new SegmentWriter(settings, start, await openActive(settings, start.active.number));
  }

  /** Upper bound of the records in the next frame of the active segment, in bytes. */
  get freeBytes(): number {
    if (this.isInterrupted) return 0;
    const left = this.#settings.segmentBytes - this.#offset - frameHeaderBytes;
    return Math.min(left, this.payloadLimitBytes);
  }

  /** The part of the active segment that is written or being written. */
  get usedBytes(): number {
    return this.#offset + this.#writingBytes;
  }

  /** LSN of the last synced frame; 0 if there is none. */
  get durableLsn(): number {
    return this.#end.lsn;
  }

  /** The hard state after the last synced frame. */
  get hardState(): HardState {
    return this.#end.hardState;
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
  write(draft: FrameDraft): Promise<boolean> {
    this.#settings.trace('frame-begun');
    const frame = this.#encoder.encode(draft, this.#end);
    this.#writingBytes = frame.bytes.length;
    return this.#write(this.#offset, frame.bytes, frame);
  }

  /** Seals the active segment and continues in the preallocated segment `number`, unless that interrupts the log. */
  async openSegment(number: number): Promise<void> {
    await this.#switchFile(number);
    const header = this.#seal(number);
    if (await this.#write(0, header)) this.#settings.trace('segment-opened');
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
    const frame = this.#encoder.encode(draft, this.#end);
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

  /** Moves past a synced frame. */
  #advance(frame: EncodedFrame): void {
    this.#offset += frame.bytes.length;
    this.#writingBytes = 0;
    this.#end = frame;
    this.#active = {
      number: this.#active.number,
      highestSlot: Math.max(frame.highestSlot, this.#active.highestSlot),
    };
    this.stats.frames += 1;
    this.stats.records += frame.recordCount;
    this.stats.payloadBytes += frame.payloadBytes;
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
      firstLsn: this.#end.lsn + 1,
      previousChecksum: this.#end.checksum,
      hardState: this.#end.hardState,
      firstSegment: this.#end.firstSegment,
      predecessor: { number: this.#active.number, end: this.#offset },
    });
    const { frames, payloadBytes } = this.#statsAtSeal;
    this.meanFrameBytes = (this.stats.payloadBytes - payloadBytes) / Math.max(1, this.stats.frames - frames);
    this.#statsAtSeal = { ...this.stats };
    this.#sealed = [...this.#sealed, this.#active];
    this.#active = { number, highestSlot: -1 };
    this.#offset = sectorBytes;
    return header;
  }

  /**
   * Writes and syncs `frame`, or without one the header of the segment. Returns false and interrupts the log if the disk refuses the
   * write for lack of space. Any of its sectors may have been written then.
   */
  async #write(offset: number, bytes: Uint8Array, frame?: EncodedFrame): Promise<boolean> {
    this.syncs.begin();
    try {
      await this.#file.write(offset, bytes);
    } catch (error) {
      this.syncs.end();
      if (!(error instanceof NoSpaceError))
        throw new StorageFailure(`writing ${nameOf(frame)} to ${segmentName(this.#active.number)}`, error);
      this.#unwrittenHeader = frame === undefined ? bytes : this.#seal(this.#active.number + 1);
      return false;
    }
    if (frame !== undefined) this.#settings.trace('frame-written');
    try {
      await this.#file.datasync();
    } catch (error) {
      // A sync that runs out of space is a failed sync too (R15).
      throw new StorageFailure(`the sync of ${nameOf(frame)} in ${segmentName(this.#active.number)}`, error);
    }
    this.syncs.end();
    if (frame !== undefined) this.#advance(frame);
    return true;
  }
}

const nameOf = (frame: EncodedFrame | undefined): string =>
  frame === undefined ? 'the header' : `frame ${frame.lsn}`;
