import type { Timer } from '../../runtime/clock.js';
import type { LogSyncs } from '../../runtime/write-pace.js';
import { NoSpaceError } from '../disk.js';
import { StorageFailure } from '../errors.js';
import { syncDirectory } from '../file-operations.js';
import type { LogSettings } from './options.js';
import {
  createPaddedFile,
  FileCreationCancelled,
  isZeroFile,
  publish,
  removeIfListed,
  type PaddedContent,
} from './segment-files.js';
import { reserveName, segmentName } from './segment-names.js';

/** Interval of attempts to create the next segment on a full disk. */
export const retryMs = 1000;
/** Interval of attempts to create reserve files, and duration of a release of the reserve. */
const reserveRetryMs = 10_000;

/**
 * Why records are written, which determines how much of the reserve may be deleted for their segment. Lazy records can wait for another
 * frame, and for space.
 */
export type Urgency = 'lazy' | 'awaited' | 'truncation';

export interface SegmentAllocatorEvents {
  /** The next segment was created, or `hasSpace` changed. */
  readonly onChange: () => void;
  readonly onFailure: (failure: StorageFailure) => void;
}

/** How the log is being written. */
export interface LogUsage {
  /** Whether the next segment will not be needed soon. */
  readonly hasTime: () => boolean;
  /** Of the last sealed segment; 0 if that is unknown. */
  readonly meanFrameBytes: () => number;
  readonly syncs: LogSyncs;
}

/**
 * Zeros make the sync of a short frame cheap, because it changes no metadata, but they double what the log writes. Long frames therefore
 * get a sparse segment, if the disk is far from full. Should it fill anyway, the log continues as on a copy-on-write file system (R15).
 */
const sparse = { leastFrameBytes: 32 * 1024, leastFreeBytes: 2 ** 30 } as const;

/** Preallocates the next segment and the reserve, so that a vote never fails for lack of disk space (R15). */
export class SegmentAllocator {
  readonly #settings: LogSettings;
  readonly #events: SegmentAllocatorEvents;
  readonly #reserve = new Set<number>();
  /** Number of the next segment. */
  #nextNumber: number;
  #isPreallocated = false;
  /** From `take` until the header of that segment is synced or refused. */
  #isOpening = false;
  #isFull = false;
  /** From a refused write until `createWith` succeeds. Nothing is preallocated meanwhile. */
  #isSuspended = false;
  #stopped = false;
  /** The running preallocation or exclusive task. */
  #work: Promise<void> | undefined;
  /** Whether `preallocate` was called since the last round began. */
  #isRequested = false;
  #retry: Timer | undefined;
  #reserveReleasedUntilMs: number | undefined;

  constructor(
    settings: LogSettings,
    next: { readonly number: number; readonly reserve: readonly number[] },
    events: SegmentAllocatorEvents,
    private readonly usage?: LogUsage,
  ) {
    this.#settings = settings;
    this.#events = events;
    this.#nextNumber = next.number;
    for (const number of next.reserve) this.#reserve.add(number);
  }

  /** False after the disk was too full for the next segment, or for a write into a segment. */
  get hasSpace(): boolean {
    return !this.#isFull;
  }

  /** Number of reserve files that a truncation may use. */
  get reserveSegments(): number {
    return this.#reserveFor('truncation').length;
  }

  /** Returns 1 if the next segment exists, else 0. */
  get preallocatedSegments(): number {
    return this.#isPreallocated ? 1 : 0;
  }

  /**
   * Takes the preallocated segment, if any. No other one is created before `onOpened`, not even after a truncation or by a timer:
   * after a power cut, two segments without a header would look like damage.
   */
  take(): number | undefined {
    if (!this.#isPreallocated) return undefined;
    this.#isPreallocated = false;
    this.#isOpening = true;
    const taken = this.#nextNumber;
    this.#nextNumber += 1;
    return taken;
  }

  /** Reports that the header of the taken segment is synced. */
  onOpened(): void {
    this.#isOpening = false;
    this.preallocate();
  }

  /** Starts to create the next segment and the reserve files that are missing. */
  preallocate(): void {
    if (this.#stopped) return;
    this.#isRequested = true;
    this.#retry?.cancel();
    this.#retry = undefined;
    this.#work ??= this.#run();
  }

  /** Reports a full disk after a refused write. The log continues with `createWith`. */
  suspend(): void {
    this.#isOpening = false;
    this.#isSuspended = true;
    this.#setFull(true);
  }

  /**
   * Creates segment `number` with its first bytes, in place of the segments from that number on, which have no frames.
   * Returns false if the disk is full. Otherwise the caller continues with `preallocate`.
   */
  async createWith(number: number, head: Uint8Array, urgency: Urgency): Promise<boolean> {
    await this.#exclusively(async () => {
      if (this.#stopped || (urgency === 'lazy' && this.#isReserveReleased())) return;
      // Their zeros are of no use if overwriting needs space. The last one goes first, so that a crash leaves no gap.
      for (let unused = this.#nextNumber; unused >= number; unused -= 1)
        await this.#remove(segmentName(unused));
      this.#isPreallocated = false;
      this.#nextNumber = number;
      const create = () => this.#create(segmentName(number), { head });
      if (!(await create()) && !((await this.#deleteReserveFor(urgency)) && (await create()))) return;
      this.#nextNumber = number + 1;
      this.#isSuspended = false;
    });
    return !this.#isSuspended;
  }

  /** Ends a release of the reserve early. */
  refillReserve(): void {
    this.#reserveReleasedUntilMs = undefined;
    this.preallocate();
  }

  /** Turns a reserve file into the next segment, if that is missing. Only a truncation may call this. */
  useReserve(): Promise<void> {
    return this.#exclusively(async () => {
      for (const number of this.#reserveFor('truncation')) {
        if (this.#isPreallocated || this.#stopped) return;
        this.#reserve.delete(number);
        const { disk, segmentBytes } = this.#settings;
        if (!(await isZeroFile(disk, reserveName(number), segmentBytes))) continue;
        await disk.rename(reserveName(number), segmentName(this.#nextNumber));
        await syncDirectory(disk);
        this.#isPreallocated = true;
      }
    });
  }

  /**
   * Deletes a third of the reserve to make room for a snapshot. The files are created
   * again after 10 seconds or by `refillReserve`.
   */
  releaseReserve(): Promise<void> {
    const { clock, disk } = this.#settings;
    this.#reserveReleasedUntilMs = clock.now() + reserveRetryMs;
    return this.#exclusively(async () => {
      for (const number of this.#reserveFor('awaited')) {
        this.#reserve.delete(number);
        await removeIfListed(disk, reserveName(number));
      }
      await syncDirectory(disk);
      if (!this.#stopped) this.#retryIn(reserveRetryMs);
    });
  }

  /** Starts no further work. */
  halt(): void {
    this.#stopped = true;
    this.#retry?.cancel();
  }

  async stop(): Promise<void> {
    this.halt();
    await this.#work;
  }

  /** A third of the files is kept for starts even from a truncation, which can stall or be interrupted before it has freed any space. */
  #reserveFor(urgency: Urgency): number[] {
    const third = this.#settings.reserveSegments / 3;
    const kept = { lazy: Infinity, awaited: Math.floor(2 * third), truncation: Math.floor(third) }[urgency];
    return [...this.#reserve].slice(kept);
  }

  /** Deletes one reserve file. Returns false if none may be deleted. */
  async #deleteReserveFor(urgency: Urgency): Promise<boolean> {
    const [number] = this.#reserveFor(urgency);
    if (number === undefined) return false;
    this.#reserve.delete(number);
    await this.#remove(reserveName(number));
    return true;
  }

  async #remove(name: string): Promise<void> {
    const { disk } = this.#settings;
    if (!(await disk.list()).includes(name)) return;
    await disk.remove(name);
    await syncDirectory(disk);
  }

  async #run(): Promise<void> {
    try {
      while (this.#isRequested && !this.#stopped) {
        this.#isRequested = false;
        await this.#createMissing();
      }
    } catch (error) {
      this.#fail(error);
    }
    this.#work = undefined;
    if (this.#isMissing()) this.#retryIn(this.#isPreallocated ? reserveRetryMs : retryMs);
  }

  /** Runs `task` when no preallocation is running. */
  async #exclusively(task: () => Promise<void>): Promise<void> {
    while (this.#work !== undefined) await this.#work;
    const done = task();
    this.#work = done
      .catch(() => undefined)
      .then(() => {
        this.#work = undefined;
        if (this.#isRequested) this.preallocate();
      });
    await done;
  }

  async #createMissing(): Promise<void> {
    if (this.#isSuspended || this.#isOpening) return;
    if (this.#isReserveReleased()) {
      if (!this.#isPreallocated) this.#setFull(true);
      return;
    }
    if (!this.#isPreallocated) {
      const hasLongFrames = (this.usage?.meanFrameBytes() ?? 0) >= sparse.leastFrameBytes;
      const isSparse =
        hasLongFrames && ((await this.#settings.disk.freeBytes?.()) ?? 0) >= sparse.leastFreeBytes;
      const content = { hasTime: this.usage?.hasTime, syncs: this.usage?.syncs, isSparse };
      if (!(await this.#create(segmentName(this.#nextNumber), content))) {
        this.#setFull(true);
        return;
      }
      this.#isPreallocated = true;
      this.#settings.trace('segment-preallocated');
      this.#setFull(this.#isSuspended);
      this.#events.onChange();
    }
    await this.#fillReserve();
  }

  async #fillReserve(): Promise<void> {
    for (const number of this.#missingReserve()) {
      // The next segment has priority over the reserve.
      if (this.#isRequested || this.#isSuspended || this.#isReserveReleased()) return;
      if (!(await this.#create(reserveName(number)))) return;
      this.#reserve.add(number);
    }
  }

  #missingReserve(): number[] {
    const numbers = Array.from({ length: this.#settings.reserveSegments }, (_, index) => index + 1);
    return numbers.filter((number) => !this.#reserve.has(number));
  }

  /** Returns false if the disk is full. */
  async #create(name: string, content: Omit<PaddedContent, 'bytes'> = {}): Promise<boolean> {
    const { disk, segmentBytes } = this.#settings;
    try {
      await createPaddedFile(disk, name, { ...content, bytes: segmentBytes }, () => this.#stopped);
      await publish(disk, name);
      return true;
    } catch (error) {
      if (error instanceof NoSpaceError) return false;
      throw error;
    }
  }

  #isReserveReleased(): boolean {
    return (
      this.#reserveReleasedUntilMs !== undefined && this.#settings.clock.now() < this.#reserveReleasedUntilMs
    );
  }

  #isMissing(): boolean {
    return !this.#stopped && (!this.#isPreallocated || this.#missingReserve().length > 0);
  }

  #retryIn(ms: number): void {
    this.#retry?.cancel();
    this.#retry = this.#settings.clock.timer(ms, () => {
      this.#retry = undefined;
      this.preallocate();
    });
  }

  #setFull(isFull: boolean): void {
    if (this.#isFull === isFull || this.#stopped) return;
    this.#isFull = isFull;
    this.#settings.onSpaceChange(!isFull);
    this.#events.onChange();
  }

  #fail(error: unknown): void {
    if (error instanceof FileCreationCancelled) return;
    this.#stopped = true;
    this.#events.onFailure(
      error instanceof StorageFailure ? error : new StorageFailure('preallocating space for the log', error),
    );
  }
}
