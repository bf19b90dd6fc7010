export type { LogOptions, TracePoint } from './options.js';
export type { RecoveredLog } from './recovery.js';
import type { Slot } from '../../replicated-log/ids.js';
import type { LogSyncs } from '../../runtime/write-pace.js';
import { StorageFailure } from '../errors.js';
import { syncDirectory } from '../file-operations.js';
import type { Journal } from '../journal.js';
import { GroupCommit, type LogLoad } from './group-commit.js';
import type { HardState } from './hard-state.js';
import { logSettings, type LogOptions, type LogSettings } from './options.js';
import { recordBytes, type LogRecord } from './record.js';
import { createLog, recoverLog, type OpenedLog, type RecoveredLog } from './recovery.js';
import { SegmentAllocator } from './segment-allocator.js';
import { segmentName } from './segment-names.js';
import { SegmentWriter, type SegmentInfo } from './segment-writer.js';

/**
 * The durable log of one replica's records (docs/internals/storage-format.md). Concurrent appends share a sync. Records are
 * durable when their `append` resolves.
 */
export class WriteAheadLog implements Journal<LogRecord> {
  readonly #settings: LogSettings;
  readonly #writer: SegmentWriter;
  readonly #allocator: SegmentAllocator;
  readonly #commit: GroupCommit;
  #truncating: Promise<unknown> = Promise.resolve();
  #closed: Promise<void> | undefined;

  private constructor(settings: LogSettings, writer: SegmentWriter, opened: OpenedLog) {
    this.#settings = settings;
    this.#writer = writer;
    this.#allocator = new SegmentAllocator(
      settings,
      { number: writer.activeNumber + 1, reserve: opened.reserve },
      { onChange: () => this.#commit.wake(), onFailure: (failure) => this.#commit.fail(failure) },
      {
        hasTime: () => writer.usedBytes + this.#commit.queuedBytes < settings.segmentBytes / 4,
        meanFrameBytes: () => writer.meanFrameBytes,
        syncs: writer.syncs,
      },
    );
    this.#commit = new GroupCommit(settings, writer, this.#allocator);
    this.#allocator.preallocate();
  }

  /**
   * Creates the log of a new directory.
   * @throws StorageDamage if segments exist already; RangeError for an invalid id or size
   */
  static async create(options: LogOptions): Promise<WriteAheadLog> {
    return WriteAheadLog.#open(await createLog(logSettings(options)));
  }

  /**
   * Opens an existing log. The recovered records are durable only when this resolves.
   * @throws StorageDamage if acknowledged records may be missing and their slots are unknown; NoSpaceError if the disk
   * is full and neither a preallocated segment nor a reserve is left; StorageFailure
   */
  static async recover(
    options: LogOptions,
  ): Promise<{ readonly log: WriteAheadLog; readonly recovered: RecoveredLog }> {
    const opened = await recoverLog(logSettings(options));
    return { log: await WriteAheadLog.#open(opened), recovered: opened.recovered };
  }

  static async #open(opened: OpenedLog): Promise<WriteAheadLog> {
    return new WriteAheadLog(
      opened.settings,
      await SegmentWriter.open(opened.settings, opened.start),
      opened,
    );
  }

  /** False while the disk has no space for the next segment, or for writes into a segment. */
  get hasSpace(): boolean {
    return this.#allocator.hasSpace;
  }

  /** LSN of the last synced frame; 0 if there is none. */
  get durableLsn(): number {
    return this.#writer.durableLsn;
  }

  /** The hard state after all synced records. */
  get hardState(): HardState {
    return this.#writer.hardState;
  }

  /** Starts of this data directory, including this one. */
  get bootCounter(): number {
    return this.#writer.bootCounter;
  }

  /** Size of all segments on disk, including the preallocated one but not the reserve. */
  get bytes(): number {
    const segments = this.#writer.sealed.length + 1 + this.#allocator.preallocatedSegments;
    return segments * this.#settings.segmentBytes;
  }

  /** Bytes of records written by this process. */
  get bytesAppended(): number {
    return this.#writer.stats.payloadBytes;
  }

  /** Background writes adapt to these. */
  get syncs(): LogSyncs {
    return this.#writer.syncs;
  }

  get load(): LogLoad {
    return this.#commit.load;
  }

  /** Totals since the start of this process. */
  get stats(): { readonly frames: number; readonly records: number; readonly payloadBytes: number } {
    return { ...this.#writer.stats };
  }

  /**
   * Called before each frame for further records to include, at most a few bytes. Returned records are not requested
   * again.
   */
  get piggybackedRecords(): () => readonly LogRecord[] {
    return this.#commit.piggybackedRecords;
  }

  set piggybackedRecords(source: () => readonly LogRecord[]) {
    this.#commit.piggybackedRecords = source;
  }

  /**
   * Resolves when `records` and all earlier ones are synced. After a crash, either all or none of `records` are
   * recovered.
   * @throws NoSpaceError before anything is queued; RangeError for a record that cannot be encoded; StorageFailure
   */
  append(records: readonly LogRecord[]): Promise<void> {
    return this.#commit.append(records, 'awaited');
  }

  appendLazily(records: readonly LogRecord[]): Promise<void> {
    return this.#commit.append(records, 'lazy');
  }

  /** Whether `truncateBelow` would remove a segment. */
  canTruncateBelow(slot: Slot): boolean {
    return this.#removable(slot).length > 0;
  }

  /**
   * Removes the oldest segments, up to the first one with a vote, decision or truncation at or above `slot` (R5).
   * Appends `recordsToRelog` first. Writes nothing if there is no segment to remove.
   * @param recordsToRelog older records still needed: promises and votes of open instances, Done values, peers'
   * incarnations and LSNs
   * @throws NoSpaceError if the disk is full and the reserve is too small; RangeError; StorageFailure
   */
  async truncateBelow(slot: Slot, recordsToRelog: readonly LogRecord[]): Promise<void> {
    const sizes = this.#commit.prepare(recordsToRelog).map(recordBytes);
    // Determined before the first await: a segment sealed later may hold records that are not in `recordsToRelog`.
    const removable = this.#removable(slot);
    const truncation = this.#truncating.then(() => this.#truncate(removable, recordsToRelog, sizes));
    this.#truncating = truncation.catch(() => undefined);
    await truncation;
  }

  /**
   * Deletes a third of the reserve to make room for a snapshot. The files are created again after 10 seconds or after the
   * next truncation.
   */
  async releaseReserve(): Promise<void> {
    await this.#guarded('releasing the reserve', () => this.#allocator.releaseReserve());
  }

  /** Writes the queued records for which there is space, then closes the log. Later appends are rejected. */
  close(): Promise<void> {
    this.#closed ??= this.#close();
    return this.#closed;
  }

  async #close(): Promise<void> {
    await this.#commit.close();
    await this.#truncating;
    await this.#allocator.stop();
    await this.#writer.close();
  }

  async #truncate(
    removable: readonly SegmentInfo[],
    recordsToRelog: readonly LogRecord[],
    sizes: readonly number[],
  ): Promise<void> {
    const removed = removable.filter((segment) => this.#writer.sealed.includes(segment));
    if (removed.length === 0) return;
    const firstSegment = this.#writer.sealed[removed.length]?.number ?? this.#writer.activeNumber;
    if (!this.#hasSpaceToTruncate(sizes)) throw this.#commit.noSpace();
    // The frame that completes `recordsToRelog` also records the new first segment, so a crash keeps both or neither.
    await this.#commit.append(recordsToRelog, 'truncation', firstSegment);
    this.#settings.trace('first-segment-recorded');
    await this.#guarded('removing segments', () => this.#remove(removed.map(({ number }) => number)));
    this.#writer.removeSealed(removed.length);
    this.#allocator.refillReserve();
  }

  #removable(slot: Slot): readonly SegmentInfo[] {
    const { sealed } = this.#writer;
    const firstKept = sealed.findIndex(({ highestSlot }) => highestSlot >= slot);
    return firstKept < 0 ? sealed : sealed.slice(0, firstKept);
  }

  /** Whether the queued records and further ones of these sizes fit into the active segment or the reserve. */
  #hasSpaceToTruncate(sizes: readonly number[]): boolean {
    if (this.hasSpace) return true;
    const bytes = sizes.reduce((sum, size) => sum + size, this.#commit.queuedBytes);
    // At the end of every segment, up to the size of the longest record can remain unused.
    const usableBytes = this.#commit.recordLimitBytes - Math.max(0, ...sizes);
    return bytes <= this.#writer.freeBytes || bytes <= this.#allocator.reserveSegments * usableBytes;
  }

  async #remove(numbers: readonly number[]): Promise<void> {
    const { disk, trace } = this.#settings;
    for (const number of numbers) {
      await disk.remove(segmentName(number));
      trace('segment-dropped');
    }
    await syncDirectory(disk);
  }

  /** Runs `run`. Any error is fatal for the log. */
  async #guarded(what: string, run: () => Promise<void>): Promise<void> {
    if (this.#commit.failure !== undefined) throw this.#commit.failure;
    try {
      await run();
    } catch (error) {
      const failure = error instanceof StorageFailure ? error : new StorageFailure(what, error);
      this.#commit.fail(failure);
      throw failure;
    }
  }
}
