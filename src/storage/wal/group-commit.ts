/**
 * A sync takes about as long for many records as for one. The log therefore writes one frame at a time, and the appends that arrive
 * meanwhile share the next frame. An append resolves only when its records and all earlier ones are synced (R2).
 *
 * After a write that was refused for lack of space, the appends wait for a new segment. Any other I/O error is fatal: all pending
 * appends reject, and nothing is retried (R15).
 */
import type { Timer } from '../../runtime/clock.js';
import { NoSpaceError } from '../disk.js';
import { StorageFailure } from '../errors.js';
import { AppendQueue, hasWork, type FrameDraft, type PendingAppend } from './append-queue.js';
import { splitLongRecords } from './long-records.js';
import type { LogSettings } from './options.js';
import { checkRecord, totalBytes, type LogRecord } from './record.js';
import { retryMs, type SegmentAllocator, type Urgency } from './segment-allocator.js';
import { segmentName } from './segment-names.js';
import type { SegmentWriter } from './segment-writer.js';

const settled = Promise.resolve();
/** The memory of the promises and messages that wait for an append, even for one without records. */
const appendOverheadBytes = 1024;

/** The memory of appends. */
export interface LogLoad {
  /** Of all since the start. */
  readonly totalBytes: number;
  readonly unsyncedBytes: number;
}

export class GroupCommit {
  readonly load = { totalBytes: 0, unsyncedBytes: 0 };
  readonly #settings: LogSettings;
  readonly #writer: SegmentWriter;
  readonly #allocator: SegmentAllocator;
  readonly #queue: AppendQueue;
  #inFlight: readonly PendingAppend[] = [];
  /** The first frame of the segment that an interrupted log waits for. Its appends are in flight. */
  #refused: FrameDraft | undefined;
  #retryTimer: Timer | undefined;
  #running: Promise<void> | undefined;
  #isRequested = false;
  #lazyTimer: Timer | undefined;
  /** When the oldest lazy records in the queue get a frame of their own. */
  #lazyDueMs: number | undefined;
  #isLazyDue = false;
  #closing = false;
  #failure: StorageFailure | undefined;
  /** Piggybacked records that did not fit into an earlier frame. */
  #piggybacked: readonly LogRecord[] | undefined;
  piggybackedRecords: () => readonly LogRecord[] = () => [];

  constructor(settings: LogSettings, writer: SegmentWriter, allocator: SegmentAllocator) {
    this.#settings = settings;
    this.#writer = writer;
    this.#allocator = allocator;
    this.#queue = new AppendQueue(writer.payloadLimitBytes);
  }

  get failure(): StorageFailure | undefined {
    return this.#failure;
  }

  /** Encoded size of the records waiting for a frame. */
  get queuedBytes(): number {
    return this.#queue.appends.reduce(
      (sum, { bytes }) => sum + bytes,
      totalBytes(this.#refused?.records ?? []),
    );
  }

  get recordLimitBytes(): number {
    return this.#queue.recordLimitBytes;
  }

  /** Checks the records, and splits those that no frame can hold. @throws RangeError, StorageFailure */
  prepare(records: readonly LogRecord[]): readonly LogRecord[] {
    if (this.#closing) throw new Error('the log is closed');
    if (this.#failure !== undefined) throw this.#failure;
    for (const record of records) checkRecord(record);
    const limitBytes = this.#queue.recordLimitBytes;
    return totalBytes(records) > limitBytes ? splitLongRecords(records, limitBytes) : records;
  }

  /** Resolves when `records` and all earlier ones are synced. Never throws, but rejects. */
  append(records: readonly LogRecord[], urgency: Urgency, firstSegment?: number): Promise<void> {
    return new Promise((resolve, reject) => {
      const pieces = this.prepare(records);
      if (urgency === 'awaited' && records.length > 0 && !this.#allocator.hasSpace) throw this.noSpace();
      const append = { records: pieces, bytes: totalBytes(pieces), urgency, firstSegment, resolve, reject };
      if (
        !hasWork(append) &&
        this.#queue.isEmpty &&
        this.#running === undefined &&
        this.#refused === undefined
      ) {
        resolve();
        return;
      }
      this.#queue.push(append);
      this.#addLoad(append);
      if (urgency !== 'lazy') this.wake();
      else if (this.#lazyDueMs === undefined) {
        const { clock, lazyFlushMs } = this.#settings;
        this.#lazyDueMs = clock.now() + lazyFlushMs;
        if (this.#lazyTimer === undefined) this.#armLazyTimer(lazyFlushMs);
      }
    });
  }

  noSpace(): NoSpaceError {
    return new NoSpaceError(segmentName(this.#writer.activeNumber + 1));
  }

  /** Starts the write loop, or makes the running one check the queue again. */
  wake(): void {
    this.#isRequested = true;
    this.#running ??= this.#run();
  }

  fail(error: unknown): void {
    if (this.#failure !== undefined) return;
    const failure = error instanceof StorageFailure ? error : new StorageFailure('the log', error);
    this.#failure = failure;
    this.#lazyTimer?.cancel();
    this.#retryTimer?.cancel();
    this.#allocator.halt();
    this.#rejectAll(failure);
    this.#settings.onFatalError(failure);
  }

  /** Writes the queued records for which there is space, and rejects the others. */
  async close(): Promise<void> {
    this.#closing = true;
    this.#lazyTimer?.cancel();
    this.#retryTimer?.cancel();
    this.#retryTimer = undefined;
    this.wake();
    await this.#running;
    this.#rejectAll(this.noSpace());
  }

  #addLoad({ bytes }: PendingAppend): void {
    this.load.totalBytes += bytes + appendOverheadBytes;
    this.load.unsyncedBytes += bytes + appendOverheadBytes;
  }

  #complete(append: PendingAppend): void {
    this.load.unsyncedBytes -= append.bytes + appendOverheadBytes;
    append.resolve();
  }

  #rejectAll(error: Error): void {
    for (const append of [...this.#inFlight, ...this.#queue.takeAll()]) append.reject(error);
    this.#inFlight = [];
  }

  /** Under load, every frame takes the lazy records along. The timer is not cancelled each time, but set again when it fires. */
  #armLazyTimer(delayMs: number): void {
    const { clock } = this.#settings;
    const dueMs = this.#lazyDueMs;
    this.#lazyTimer = clock.timer(delayMs, () => {
      this.#lazyTimer = undefined;
      if (this.#lazyDueMs === dueMs) {
        this.#isLazyDue = true;
        this.wake();
      } else if (this.#lazyDueMs !== undefined)
        this.#armLazyTimer(Math.max(0, this.#lazyDueMs - clock.now()));
    });
  }

  /** Gives the records that are appended lazily from now on the full delay, unless older ones still wait. */
  #resetLazyDelay(): void {
    if (!this.#queue.isEmpty) return;
    this.#lazyDueMs = undefined;
    this.#isLazyDue = false;
  }

  /** On a full disk, queued and lazy records still use the rest of the active segment, so that decisions are not lost. */
  async #run(): Promise<void> {
    try {
      while (this.#isRequested) {
        // The caller, and those whose appends have just resolved, can add further records to the frame.
        await settled;
        this.#isRequested = false;
        if (this.#failure !== undefined) break;
        if (this.#refused !== undefined) await this.#resume(this.#refused);
        else if (!this.#queue.isFrameDue(this.#isLazyDue || this.#closing)) this.#resolveEmpty();
        else {
          const draft = this.#draft();
          if (draft === undefined) await this.#openNextSegment();
          else if (await this.#writer.write(draft)) this.#acknowledge(draft);
          else this.#interrupt(draft);
        }
      }
    } catch (error) {
      this.fail(error);
    }
    this.#running = undefined;
  }

  #resolveEmpty(): void {
    for (const append of this.#queue.takeEmpty()) this.#complete(append);
    this.#resetLazyDelay();
  }

  /** Takes the next frame from the queue. Returns undefined if the active segment has no room for it. */
  #draft(): FrameDraft | undefined {
    const { freeBytes } = this.#writer;
    let draft: FrameDraft | undefined;
    if (!this.#queue.isInTransaction) {
      const added = this.piggybackedRecords();
      const piggybacked = this.#piggybacked?.concat(added) ?? added;
      draft = this.#queue.take(freeBytes, piggybacked);
      this.#piggybacked = draft === undefined ? piggybacked : undefined;
    }
    draft ??= this.#queue.take(freeBytes);
    if (draft !== undefined) this.#inFlight = draft.appends;
    this.#resetLazyDelay();
    return draft;
  }

  #acknowledge(draft: FrameDraft): void {
    if (this.#failure !== undefined) return;
    this.#inFlight = [];
    for (const append of draft.appends) this.#complete(append);
    if (!this.#queue.isEmpty) this.wake();
  }

  #interrupt(draft: FrameDraft): void {
    this.#refused = draft;
    this.#allocator.suspend();
    this.wake();
  }

  /** Tries to write the refused frame into a new segment, at most once in `retryMs`. */
  async #resume(refused: FrameDraft): Promise<void> {
    if (this.#retryTimer === undefined) {
      const draft = this.#extend(refused);
      const create = (number: number, head: Uint8Array) =>
        this.#allocator.createWith(number, head, this.#urgency());
      if (await this.#writer.resume(draft, create)) {
        this.#refused = undefined;
        this.#allocator.preallocate();
        this.#acknowledge(draft);
        return;
      }
      this.#armRetryTimer();
    }
    // Lazy records without space must not delay empty appends, whose earlier records are synced.
    if (this.#urgency() === 'lazy') {
      for (const append of this.#inFlight) if (!hasWork(append)) append.resolve();
      this.#resolveEmpty();
    }
  }

  /** Adds the queued records to the refused frame, because the disk may refuse the next frame too. */
  #extend(refused: FrameDraft): FrameDraft {
    const more = this.#queue.take(this.#writer.payloadLimitBytes - totalBytes(refused.records));
    if (more === undefined) return refused;
    this.#refused = {
      records: [...refused.records, ...more.records],
      appends: [...refused.appends, ...more.appends],
      continues: refused.continues,
      firstSegment: more.firstSegment ?? refused.firstSegment,
    };
    this.#inFlight = this.#refused.appends;
    this.#resetLazyDelay();
    return this.#refused;
  }

  /** The highest urgency of the records that are not synced. */
  #urgency(): Urgency {
    const urgencies = [...this.#inFlight, ...this.#queue.appends]
      .filter(hasWork)
      .map(({ urgency }) => urgency);
    if (urgencies.includes('truncation')) return 'truncation';
    return urgencies.includes('awaited') || this.#queue.isInTransaction ? 'awaited' : 'lazy';
  }

  #armRetryTimer(): void {
    if (this.#closing || this.#failure !== undefined) return;
    this.#retryTimer = this.#settings.clock.timer(retryMs, () => {
      this.#retryTimer = undefined;
      this.wake();
    });
  }

  /** If the next segment does not exist yet, the allocator wakes the loop later. */
  async #openNextSegment(): Promise<void> {
    let number = this.#allocator.take();
    if (number === undefined && this.#urgency() === 'truncation') {
      await this.#allocator.useReserve();
      number = this.#allocator.take();
    }
    if (number === undefined || this.#failure !== undefined) {
      // Lazy records without space must not delay empty appends, whose earlier records are synced.
      if (!this.#allocator.hasSpace && this.#urgency() === 'lazy') this.#resolveEmpty();
      return;
    }
    await this.#writer.openSegment(number);
    if (!this.#writer.isInterrupted) this.#allocator.onOpened();
    else
      this.#interrupt({
        records: [],
        appends: [],
        continues: this.#queue.isInTransaction,
        firstSegment: undefined,
      });
    this.wake();
  }
}
