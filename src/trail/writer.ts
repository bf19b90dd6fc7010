/**
 * Appends the stretches of the recorder to the files. It knows how far the files reach, so it skips what a replay repeats, and declares a
 * gap where a stretch begins later. An operation that fails is repeated until it succeeds, while the lines wait in a bounded queue.
 * Nothing here makes the store wait for more than `patienceMs`, and after such a wait, nothing waits until the disk has caught up.
 */

import { withDeadline } from '../runtime/abort.js';
import type { Clock, Timer } from '../runtime/clock.js';
import { crc32 } from '../runtime/crc32.js';
import { errorMessage } from '../runtime/errors.js';
import type { Logger } from '../runtime/logger.js';
import type { Disk, DiskFile } from '../storage/disk.js';
import { nameOf, recoverFiles, type Position, type TrailFile } from './files.js';
import { gapReasons, headOf, lineOf, parseLine, type GapReason } from './lines.js';
import { beforeFirstSlot, type Point, type Stretch } from './recorder.js';
import { SettledTime } from './settled-time.js';

export interface TrailSettings {
  readonly disk: Disk;
  readonly limitBytes: number;
  /** Default: no limit. */
  readonly ageLimitMs?: number | undefined;
  /** Looks a file up by its name, and returns 0 if it is missing. Absent if no other program can change the files. */
  readonly sizeOf?: (name: string) => Promise<number>;
  /** What the trail may still take of a disk that it shares with the data; negative if it must give up that much. Never rejects. */
  readonly spareBytes?: () => Promise<number>;
  /** For tests: smaller files, and a smaller queue. */
  readonly fileBytes?: number;
  readonly queueBytes?: number;
}

export interface WriterOptions extends TrailSettings {
  readonly queueBytes: number;
  readonly identity: { readonly cluster: string; readonly member: number; readonly directory: string };
  /** The last durable frame of the write-ahead log: now, and at the start. */
  readonly logFrame: () => number;
  readonly recoveredLogFrame: number;
  readonly clock: Clock;
  readonly unixTimeMs: () => number;
  readonly logger: Logger;
}

/** A stretch, a line that only this member has, or a step that follows the lines before it. */
type Item = Stretch | string | (() => Promise<void>);

interface Written {
  readonly offset: number;
  readonly bytes: Buffer;
}

/** A search reads a whole file at once. */
const fileLimitBytes = 4 * 1024 * 1024;
/** The limits of size and age are kept to this part. */
const filesPerLimit = 8;
/** What a file takes on the disk besides its bytes. It also bounds their number. */
const fileOverheadBytes = 4096;
const itemOverheadBytes = 128;
const gatherMs = 20;
const writeLimitCharacters = 256 * 1024;
const retryMs = 1000;
const patienceMs = 1000;
const hangMs = 5000;
/** A clock that is ahead for a shorter time deletes nothing. */
const clockHoldLimitMs = 3_600_000;
/** The status reports a deletion for lack of space for this long, and the log has one line for those that follow within it. */
const displacementNoticeMs = 30 * 60_000;

function costOf(item: Item): number {
  if (typeof item === 'function') return itemOverheadBytes;
  const lines = typeof item === 'string' ? [item] : item.lines;
  return lines.reduce((sum, line) => sum + line.length, itemOverheadBytes);
}

const positionAfter = ({ slot, revision }: Point): Position => ({
  nextSlot: slot + 1,
  lineCount: 0,
  revision,
});

/** Returns when the oldest file had ended, by the next one whose date is neither in the future nor before its own; else Infinity. */
function endOfOldest(files: readonly TrailFile[], nowMs: number): number {
  const [beginMs = Infinity, ...later] = files.map(({ head }) => head?.timeMs ?? Infinity);
  const leastMs = beginMs <= nowMs ? beginMs : -Infinity;
  return later.find((timeMs) => timeMs >= leastMs && timeMs <= nowMs) ?? Infinity;
}

export class TrailWriter {
  /** The gaps that this process has declared. */
  readonly gaps = new Map<GapReason, number>(gapReasons.map((reason) => [reason, 0]));
  /** What readers may use. Both change together. */
  written: { readonly files: readonly TrailFile[]; readonly revision: number } = { files: [], revision: 0 };
  /** The files that this process has deleted to leave space for the data. */
  displacedFiles = 0;
  readonly #options: WriterOptions;
  readonly #settledTime: SettledTime;
  #queue: Item[] = [];
  #queuedBytes = 0;
  /** A full queue takes no line until it is empty, so that an overload leaves few gaps. */
  #isOverflowing = false;
  #timer: Timer | undefined;
  #isDraining = false;
  #files: TrailFile[] = [];
  #file: DiskFile | undefined;
  /** Includes `#text`. */
  #position = positionAfter(beforeFirstSlot);
  #text = '';
  #markedSlot: number | undefined;
  /** The writes to the open file since its last sync. */
  #unsynced: Written[] = [];
  #hasRecords = false;
  /** Whether the files that were found belong to another history. */
  #followsOtherData = false;
  /** Whether another program has changed the open file. Its records then count as lost. */
  #isAltered = false;
  #displacedMs = -Infinity;
  #operationBeganMs: number | undefined;
  #hasFailed = false;
  #isLate = false;
  #isClosed = false;

  constructor(options: WriterOptions) {
    this.#options = options;
    const { clock, unixTimeMs, ageLimitMs = Infinity } = options;
    const holdMs = Math.min(clockHoldLimitMs, ageLimitMs / filesPerLimit);
    this.#settledTime = new SettledTime(clock, unixTimeMs, holdMs);
    this.#enqueue(() => this.#recover());
  }

  get isFailing(): boolean {
    return this.#hasFailed || this.#options.clock.now() - (this.#operationBeganMs ?? Infinity) > hangMs;
  }

  /** For the status; empty if all is well. */
  get trouble(): string {
    if (this.isFailing) return 'the audit trail cannot be written; check its directory';
    return this.#isDisplaced ? 'the audit trail has deleted old records to leave space for the data' : '';
  }

  get #isDisplaced(): boolean {
    return this.#options.clock.now() - this.#displacedMs < displacementNoticeMs;
  }

  /** Whether `flush` and `sync` have stopped waiting for a disk that still works. */
  get isSlow(): boolean {
    return this.#isLate && !this.isFailing;
  }

  /** Whether `flush` and `sync` have stopped waiting, or lines are dropped. */
  get isBehind(): boolean {
    return this.#isLate || this.#hasFailed || (this.#isOverflowing && this.#queuedBytes > 0);
  }

  get bytes(): number {
    return this.#files.reduce((sum, { bytes }) => sum + bytes, 0);
  }

  /** Returns false if there is no room. */
  add(item: Stretch | string): boolean {
    if (this.#queuedBytes === 0) this.#isOverflowing = false;
    else if (!this.#isOverflowing && this.#queuedBytes + costOf(item) > this.#options.queueBytes) {
      this.#isOverflowing = true;
      this.#options.logger.error('trail-failed', 'the trail drops records until its disk has caught up');
    }
    if (this.#isOverflowing || this.#isClosed) return false;
    this.#enqueue(item);
    return true;
  }

  /** Resolves when the lines that were added can be read, or when that takes too long. */
  flush(): Promise<void> {
    return this.#await(() => this.#write());
  }

  /** Resolves when the lines that were added are durable, or when that takes too long. */
  sync(): Promise<void> {
    return this.#await(() => this.#sync());
  }

  /** Syncs new lines, applies the limit of age, and leaves a file that another program has altered. */
  maintain(): Promise<void> {
    return this.#await(async () => {
      const { ageLimitMs = Infinity, unixTimeMs } = this.#options;
      const ageMs = unixTimeMs() - (this.#files.at(-1)?.head?.timeMs ?? Infinity);
      // A file that is dated in the future cannot show the age of those before it, so it needs a successor too.
      const isOld = (this.#hasRecords ? Math.abs(ageMs) : -ageMs) > ageLimitMs / filesPerLimit;
      await this.#detectAlteration();
      if ((isOld || this.#isAltered) && this.#position.lineCount === 0) await this.#beginFile();
      await this.#write();
      if (this.#unsynced.length > 0) await this.#sync();
      await this.#prune();
    });
  }

  async close(): Promise<void> {
    await this.sync();
    this.#isClosed = true;
    this.#timer?.cancel();
    if (!this.#isDraining) await this.#closeFile();
  }

  async #await(step: () => Promise<void>): Promise<void> {
    const { clock, logger } = this.#options;
    if (this.#isLate || this.#isClosed) return;
    const done = new Promise<void>((resolve) =>
      this.#enqueue(async () => {
        await step();
        this.#isLate = false;
        resolve();
      }),
    );
    const limits = { clock, deadlineMs: clock.now() + patienceMs, signal: undefined };
    await withDeadline(done, limits, () => new Error('the trail is late')).catch(() => {
      this.#isLate = true;
      logger.debug('trail-late', 'the trail is not waited for');
    });
  }

  #enqueue(item: Item): void {
    this.#queue.push(item);
    this.#queuedBytes += costOf(item);
    if (this.#isDraining) return;
    const isUrgent = typeof item === 'function' || this.#queuedBytes >= writeLimitCharacters;
    if (isUrgent) this.#timer?.cancel();
    if (isUrgent || this.#timer === undefined)
      this.#timer = this.#options.clock.timer(isUrgent ? 0 : gatherMs, () => void this.#drain());
  }

  async #drain(): Promise<void> {
    this.#timer = undefined;
    this.#isDraining = true;
    try {
      while (this.#queue.length > 0) {
        // New records must not follow lost ones into a file that no search can use.
        await this.#detectAlteration();
        for (const item of this.#queue.splice(0)) {
          if (typeof item === 'function') await item();
          else if (typeof item === 'string') await this.#addLine(item);
          else await this.#addStretch(item);
          this.#queuedBytes -= costOf(item);
          if (this.#text.length >= writeLimitCharacters) await this.#write();
        }
        await this.#write();
        // Lines gather meanwhile, and share a write.
        if (
          this.#queuedBytes < writeLimitCharacters &&
          !this.#queue.some((item) => typeof item === 'function')
        )
          break;
      }
    } catch {
      // Only `close` ends the attempts of an operation.
      this.#queue = [];
    }
    this.#isDraining = false;
    if (this.#isClosed) await this.#closeFile();
    else if (this.#queue.length > 0)
      this.#timer = this.#options.clock.timer(gatherMs, () => void this.#drain());
  }

  async #recover(): Promise<void> {
    const { disk, identity, recoveredLogFrame } = this.#options;
    const { files, end } = await this.#persist(() => recoverFiles(disk));
    this.#files = files;
    const last = files.at(-1);
    const continues = end?.directory === identity.directory && end.logFrame <= recoveredLogFrame;
    this.#followsOtherData = end !== undefined && !continues;
    if (last === undefined || !continues) return;
    this.#position = end.position;
    this.#file = await this.#persist(() => disk.open(last.name));
    this.#hasRecords = true;
    this.#isAltered = end.isAltered;
  }

  async #addStretch({ after, through, lines, preface, reason }: Stretch): Promise<void> {
    const { nextSlot, lineCount } = this.#position;
    // Files that cannot be continued have lost their beginning.
    const firstReason = this.#files.length > 0 ? 'altered' : 'start';
    if (this.#followsOtherData) await this.#beginFile({ reason: 'restore', after });
    else if (after.slot >= nextSlot)
      await this.#beginFile({ reason: this.#file ? reason : firstReason, after });
    else if (this.#file === undefined) await this.#beginFile();
    if (through.slot < this.#position.nextSlot) return;
    const writtenLines = through.slot === nextSlot && after.slot < nextSlot ? lineCount : 0;
    if (writtenLines === 0 && lines.length > 0 && this.#needsNewFile) await this.#beginFile();
    if (writtenLines === 0) this.#text += preface;
    for (const line of lines.slice(writtenLines)) this.#text += line;
    this.#hasRecords ||= lines.length > 0;
    this.#position = positionAfter(through);
  }

  async #addLine(line: string): Promise<void> {
    if (this.#file === undefined) return;
    if (this.#needsNewFile) await this.#beginFile();
    if (!this.#isFull(2)) this.#text += line;
    this.#hasRecords = true;
  }

  /** The lines of a slot must be in one file. */
  get #needsNewFile(): boolean {
    return (this.#isFull(1) || this.#isAltered) && this.#position.lineCount === 0;
  }

  #isFull(factor: number): boolean {
    const { limitBytes, fileBytes = Math.min(fileLimitBytes, limitBytes / filesPerLimit) } = this.#options;
    return (this.#files.at(-1)?.bytes ?? 0) + this.#text.length >= factor * fileBytes;
  }

  /** Checks that the name of the open file still leads to what was written. */
  async #detectAlteration(): Promise<void> {
    const { sizeOf } = this.#options;
    const last = this.#files.at(-1);
    if (sizeOf === undefined || last === undefined || this.#file === undefined) return;
    this.#isAltered ||= (await this.#persist(() => sizeOf(last.name))) !== last.bytes;
  }

  /** The previous file is durable before the next one exists, so only the last can be torn. */
  async #beginFile(gap?: { readonly reason: GapReason; readonly after: Point }): Promise<void> {
    const { disk, identity, unixTimeMs, logFrame, logger } = this.#options;
    await this.#write();
    await this.#datasync();
    await this.#detectAlteration();
    const altered = this.#isAltered ? this.#files.at(-1)?.head : undefined;
    await this.#closeFile();
    const { nextSlot, revision } = this.#position;
    const point = gap?.after ?? { slot: nextSlot - 1, revision };
    const replacesHistory = gap?.reason === 'restore' || gap?.reason === 'migration';
    const reason = gap?.reason ?? (altered && 'altered');
    const missing = reason && {
      reason,
      fromSlot: altered ? altered.slot + 1 : nextSlot,
      fromRevision: replacesHistory ? 0 : (altered?.revision ?? revision) + 1,
    };
    const previous = this.#files.at(-1);
    const fields = {
      ...missing,
      ...point,
      ...identity,
      logFrame: logFrame(),
      previousBytes: previous?.bytes ?? 0,
      previousCrc: previous?.crc,
    };
    const head = Buffer.from(lineOf(unixTimeMs(), missing ? 'gap' : 'start', fields));
    const number = (previous?.number ?? 0) + 1;
    const name = nameOf(number);
    const file = await this.#persist(() => disk.open(name, { create: true }));
    this.#file = file;
    await this.#writeAt(file, 0, head);
    await this.#persist(() => disk.syncDirectory());
    this.#files = [
      ...this.#files,
      { name, number, head: headOf(parseLine(head, 0)), bytes: head.length, crc: crc32(head) },
    ];
    this.#position = positionAfter(point);
    this.#markedSlot = point.slot;
    this.#hasRecords = false;
    this.#followsOtherData = false;
    this.#isAltered = false;
    if (reason !== undefined) {
      this.gaps.set(reason, (this.gaps.get(reason) ?? 0) + 1);
      logger.warn('trail-gap', 'the trail has a gap', {
        ...missing,
        toSlot: point.slot,
        toRevision: point.revision,
      });
    }
    await this.#prune();
  }

  async #write(): Promise<void> {
    const file = this.#file;
    const last = this.#files.at(-1);
    if (file === undefined || last === undefined) return;
    if (this.#text !== '') {
      const bytes = Buffer.from(this.#text);
      this.#text = '';
      await this.#writeAt(file, last.bytes, bytes);
      this.#files = this.#files.with(-1, {
        ...last,
        bytes: last.bytes + bytes.length,
        crc: crc32(bytes, last.crc),
      });
    }
    this.written = { files: this.#files, revision: this.#position.revision };
  }

  async #sync(): Promise<void> {
    const { unixTimeMs, logFrame } = this.#options;
    const { nextSlot, lineCount, revision } = this.#position;
    const slot = nextSlot - 1;
    if (lineCount === 0 && slot !== this.#markedSlot) {
      this.#markedSlot = slot;
      // The checksum must be that of the file which gets the mark.
      if (this.#file !== undefined && this.#needsNewFile) await this.#beginFile();
      const crc = crc32(Buffer.from(this.#text), this.#files.at(-1)?.crc);
      await this.#addLine(lineOf(unixTimeMs(), 'mark', { slot, revision, logFrame: logFrame(), crc }));
    }
    await this.#write();
    await this.#datasync();
  }

  async #datasync(): Promise<void> {
    const file = this.#file;
    if (file !== undefined && this.#unsynced.length > 0) await this.#persistIn(file, () => file.datasync());
    this.#unsynced = [];
  }

  async #writeAt(file: DiskFile, offset: number, bytes: Buffer): Promise<void> {
    await this.#persistIn(file, () => file.write(offset, bytes));
    this.#unsynced.push({ offset, bytes });
  }

  /** A failed write or sync can lose the earlier writes although the next sync succeeds, so each further attempt repeats them. */
  #persistIn(file: DiskFile, operation: () => Promise<void>): Promise<void> {
    let repeated: readonly Written[] = [];
    return this.#persist(async () => {
      for (const { offset, bytes } of repeated) await file.write(offset, bytes);
      repeated = this.#unsynced;
      await operation();
    });
  }

  async #prune(): Promise<void> {
    const { disk, limitBytes, ageLimitMs = Infinity, unixTimeMs } = this.#options;
    const nowMs = unixTimeMs();
    const expiredBeforeMs = this.#settledTime.now() - ageLimitMs;
    await this.#yieldSpace();
    for (;;) {
      const [oldest, next] = this.#files;
      if (oldest === undefined || next === undefined) return;
      const isTooOld = endOfOldest(this.#files, nowMs) < expiredBeforeMs;
      if (!isTooOld && this.bytes + fileOverheadBytes * this.#files.length <= limitBytes) return;
      this.#files = this.#files.slice(1);
      // An operator may have moved the file away.
      await this.#persist(async () => {
        if ((await disk.list()).includes(oldest.name)) await disk.remove(oldest.name);
      });
    }
  }

  /** Deletes the oldest files while the data lacks its reserve. Never rejects, because it also runs between the attempts of an operation. */
  async #yieldSpace(): Promise<void> {
    const { disk, spareBytes, clock, logger } = this.#options;
    if (spareBytes === undefined || this.#files.length < 2) return;
    // Some file systems count freed space late, so it is measured only once.
    let lackingBytes = -(await spareBytes());
    for (const { name, bytes } of this.#files.slice(0, -1)) {
      if (lackingBytes <= 0) return;
      try {
        await disk.remove(name);
      } catch {
        return;
      }
      this.#files = this.#files.slice(1);
      lackingBytes -= bytes;
      if (!this.#isDisplaced)
        logger.warn('trail-pruned', 'the trail deletes its oldest files to leave space for the data', {
          advice: 'move the trail to another disk, enlarge this one, or lower --trail-max-bytes',
        });
      this.displacedFiles += 1;
      this.#displacedMs = clock.now();
    }
  }

  async #closeFile(): Promise<void> {
    const file = this.#file;
    this.#file = undefined;
    await file?.close().catch(() => undefined);
  }

  /** Repeats an operation until it succeeds. @throws Error after `close` */
  async #persist<Value>(operation: () => Promise<Value>): Promise<Value> {
    const { clock, logger } = this.#options;
    while (!this.#isClosed) {
      this.#operationBeganMs = clock.now();
      try {
        const value = await operation();
        if (this.#hasFailed) logger.info('trail-written', 'the trail can be written again');
        this.#hasFailed = false;
        return value;
      } catch (error) {
        if (!this.#hasFailed)
          logger.error('trail-failed', 'cannot write the trail', { error: errorMessage(error) });
        this.#hasFailed = true;
      } finally {
        this.#operationBeganMs = undefined;
      }
      await this.#yieldSpace();
      await clock.sleep(retryMs);
    }
    throw new Error('the trail is closed');
  }
}
