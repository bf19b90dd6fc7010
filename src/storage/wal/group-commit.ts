import type { Timer } from '../../runtime/clock.js';
import { NoSpaceError } from '../disk.js';
import { StorageFailure } from '../errors.js';
import { AppendQueue, hasWork, type FrameDraft, type PendingAppend } from './append-queue.js';
import type { LogSettings } from './options.js';
import { recordBytes, type LogRecord } from './record.js';
import { retryMs, type SegmentAllocator, type Urgency } from './segment-allocator.js';
import { segmentName } from './segment-names.js';
import { SegmentWriter } from './segment-writer.js';

/**
 * Microtask turns before a frame is built, so that callers of the previous frame's appends can join with their next
 * ones.
 */
const gatherTurns = 4;

const bytesOf = (records: readonly LogRecord[]): number =>
  records.reduce((sum, record) => sum + recordBytes(record), 0);

export type AppendOptions = Partial<Pick<PendingAppend, 'lazy' | 'truncating' | 'firstSegment'>>;

/**
 * Keeps one write and fsync in flight and batches later appends into the next frame. After a write that was refused
 * for lack of space, the appends wait for a new segment. Any other I/O error is fatal: all pending appends reject, and
 * nothing is retried (R15).
 */
export class GroupCommit {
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
  #isLazyDue = false;
  #closing = false;
  #failure: StorageFailure | undefined;
  /** Piggybacked records that did not fit into an earlier frame. */
  #piggybacked: readonly LogRecord[] = [];
  piggybackedRecords: () => readonly LogRecord[] = () => [];

  constructor(settings: LogSettings, writer: SegmentWriter, allocator: SegmentAllocator) {
    this.#settings = settings;
    this.#writer = writer;
    this.#allocator = allocator;
    this.#queue = new AppendQueue(SegmentWriter.payloadLimit(settings));
  }

  get failure(): StorageFailure | undefined {
    return this.#failure;
  }

  /** Encoded size of the records waiting for a frame. */
  get queuedBytes(): number {
    return this.#queue.bytes + bytesOf(this.#refused?.records ?? []);
  }

  get recordLimitBytes(): number {
    return this.#queue.recordLimitBytes;
  }

  /** Resolves when `records` and all earlier ones are synced. */
  append(records: readonly LogRecord[], options: AppendOptions = {}): Promise<void> {
    if (this.#failure !== undefined) return Promise.reject(this.#failure);
    if (this.#closing) return Promise.reject(new Error('the log is closed'));
    const { lazy = false, truncating = false, firstSegment } = options;
    const isEmpty = records.length === 0 && firstSegment === undefined;
    const isIdle = this.#queue.isEmpty && this.#running === undefined && this.#refused === undefined;
    if (isEmpty && isIdle) return Promise.resolve();
    return new Promise((resolve, reject) => {
      const bytes = bytesOf(records);
      this.#queue.push({ records, bytes, lazy, truncating, firstSegment, resolve, reject });
      if (!lazy) this.wake();
      else if (this.#lazyTimer === undefined) this.#armLazyTimer();
    });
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
    this.#rejectAll(new NoSpaceError(segmentName(this.#writer.activeNumber + 1)));
  }

  #rejectAll(error: Error): void {
    for (const append of [...this.#inFlight, ...this.#queue.takeAll()]) append.reject(error);
    this.#inFlight = [];
  }

  #armLazyTimer(): void {
    this.#lazyTimer = this.#settings.clock.timer(this.#settings.lazyFlushMs, () => {
      this.#lazyTimer = undefined;
      this.#isLazyDue = true;
      this.wake();
    });
  }

  /** Called when no records wait. Those appended lazily from now on get the full delay. */
  #disarmLazyTimer(): void {
    this.#lazyTimer?.cancel();
    this.#lazyTimer = undefined;
    this.#isLazyDue = false;
  }

  async #run(): Promise<void> {
    try {
      while (this.#isRequested) {
        this.#isRequested = false;
        await this.#drain();
      }
    } catch (error) {
      this.fail(error);
    }
    this.#running = undefined;
  }

  async #drain(): Promise<void> {
    for (;;) {
      for (let turn = 0; turn < gatherTurns; turn += 1) await Promise.resolve();
      if (this.#failure !== undefined) return;
      if (this.#refused !== undefined) {
        if (await this.#resume(this.#refused)) continue;
        return;
      }
      if (!this.#isDue()) {
        this.#resolveEmpty();
        return;
      }
      const draft = this.#draft();
      if (draft !== undefined) {
        await this.#commit(draft);
      } else if (!(await this.#openNextSegment())) {
        // Lazy records without space must not delay empty appends, whose earlier records are synced.
        if (!this.#queue.hasUrgentRecords && !this.#allocator.hasSpace) this.#resolveEmpty();
        return;
      }
    }
  }

  #resolveEmpty(): void {
    for (const append of this.#queue.takeEmpty()) append.resolve();
  }

  /**
   * Whether to write a frame now. On a full disk, new appends are rejected (R15), but queued and lazy records still use
   * the rest of the active segment, so that decisions are not lost.
   */
  #isDue(): boolean {
    if (!this.#queue.hasRecords) {
      this.#isLazyDue = false;
      return false;
    }
    if (this.#queue.hasUrgentRecords || this.#closing) return true;
    return this.#queue.hasWaiter || this.#isLazyDue;
  }

  #draft(): FrameDraft | undefined {
    if (this.#queue.isInTransaction) return this.#queue.take(this.#writer.freeBytes);
    this.#piggybacked = [...this.#piggybacked, ...this.piggybackedRecords()];
    const draft = this.#queue.take(this.#writer.freeBytes - bytesOf(this.#piggybacked));
    if (draft === undefined) return this.#queue.take(this.#writer.freeBytes);
    draft.records.unshift(...this.#piggybacked);
    this.#piggybacked = [];
    return draft;
  }

  async #commit(draft: FrameDraft): Promise<void> {
    this.#inFlight = draft.appends;
    if (!this.#queue.hasRecords) this.#disarmLazyTimer();
    if (await this.#writer.write(draft)) this.#acknowledge(draft);
    else this.#interrupt(draft);
  }

  #acknowledge(draft: FrameDraft): void {
    if (this.#failure !== undefined) return;
    this.#inFlight = [];
    for (const append of draft.appends) append.resolve();
  }

  #interrupt(draft: FrameDraft): void {
    this.#refused = draft;
    this.#allocator.suspend();
  }

  /** Tries to write the refused frame into a new segment, at most once in `retryMs`. Returns whether it is synced. */
  async #resume(refused: FrameDraft): Promise<boolean> {
    if (this.#retryTimer === undefined) {
      const draft = this.#extend(refused);
      const create = (number: number, head: Uint8Array) =>
        this.#allocator.createWith(number, head, this.#urgency());
      if (await this.#writer.resume(draft, create)) {
        this.#refused = undefined;
        this.#allocator.preallocate();
        this.#acknowledge(draft);
        return true;
      }
      this.#armRetryTimer();
    }
    // Lazy records without space must not delay empty appends, whose earlier records are synced.
    if (this.#urgency() === 'lazy') {
      for (const append of this.#inFlight) if (!hasWork(append)) append.resolve();
      this.#resolveEmpty();
    }
    return false;
  }

  /** Adds the queued records to the refused frame, because the disk may refuse the next frame too. */
  #extend(refused: FrameDraft): FrameDraft {
    const more = this.#queue.take(SegmentWriter.payloadLimit(this.#settings) - bytesOf(refused.records));
    if (more === undefined) return refused;
    this.#refused = {
      records: [...refused.records, ...more.records],
      appends: [...refused.appends, ...more.appends],
      continues: refused.continues,
      firstSegment: more.firstSegment ?? refused.firstSegment,
    };
    this.#inFlight = this.#refused.appends;
    return this.#refused;
  }

  #urgency(): Urgency {
    if (this.#queue.isTruncating || this.#inFlight.some(({ truncating }) => truncating)) return 'truncation';
    const isAwaited = this.#inFlight.some((append) => !append.lazy && hasWork(append));
    return isAwaited || this.#queue.hasUrgentRecords ? 'awaited' : 'lazy';
  }

  #armRetryTimer(): void {
    if (this.#closing || this.#failure !== undefined) return;
    this.#retryTimer = this.#settings.clock.timer(retryMs, () => {
      this.#retryTimer = undefined;
      this.wake();
    });
  }

  async #openNextSegment(): Promise<boolean> {
    let number = this.#allocator.take();
    if (number === undefined && this.#queue.isTruncating) {
      await this.#allocator.useReserve();
      number = this.#allocator.take();
    }
    if (number === undefined || this.#failure !== undefined) return false;
    await this.#writer.openSegment(number);
    if (!this.#writer.isInterrupted) this.#allocator.onOpened();
    else
      this.#interrupt({
        records: [],
        appends: [],
        continues: this.#queue.isInTransaction,
        firstSegment: undefined,
      });
    return true;
  }
}
