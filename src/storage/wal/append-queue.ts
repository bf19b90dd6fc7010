import { logRecord, recordBytes, totalBytes, type LogRecord } from './record.js';
import type { Urgency } from './segment-allocator.js';

/** An append whose records are not synced yet. */
export interface PendingAppend {
  readonly records: readonly LogRecord[];
  /** Encoded size of the records. */
  readonly bytes: number;
  readonly urgency: Urgency;
  /** New lowest segment of the log, stored in the headers of this frame and all later ones. */
  readonly firstSegment: number | undefined;
  readonly resolve: () => void;
  readonly reject: (error: Error) => void;
}

/** Content of the next frame. */
export interface FrameDraft {
  readonly records: LogRecord[];
  /** Appends that this frame completes. */
  readonly appends: PendingAppend[];
  readonly continues: boolean;
  firstSegment: number | undefined;
}

/** An append that spans several frames and has begun. */
interface Transaction {
  readonly append: PendingAppend;
  /** Index of the next record. */
  next: number;
}

const begin = logRecord('begin', {});
const end = logRecord('end', {});
const delimiterBytes = recordBytes(begin);

export const hasWork = ({ records, firstSegment }: PendingAppend): boolean =>
  records.length > 0 || firstSegment !== undefined;

/** Appends waiting for a frame, in order. */
export class AppendQueue {
  #waiting: PendingAppend[] = [];
  #transaction: Transaction | undefined;

  /** @param limit of the records in a frame, in bytes */
  constructor(private readonly limit: number) {}

  /** Longest record that a frame can hold together with both transaction delimiters. */
  get recordLimitBytes(): number {
    return this.limit - 2 * delimiterBytes;
  }

  get isEmpty(): boolean {
    return this.#waiting.length === 0 && this.#transaction === undefined;
  }

  /** All appends that are not completely in a frame. */
  get appends(): readonly PendingAppend[] {
    return this.#transaction === undefined ? this.#waiting : [this.#transaction.append, ...this.#waiting];
  }

  /** Whether there are records to write now. Lazy ones are due early if any other append waits, even an empty one. */
  isFrameDue(areLazyRecordsDue: boolean): boolean {
    let hasRecords = false;
    let isDue = areLazyRecordsDue;
    for (const append of this.#waiting) {
      hasRecords ||= hasWork(append);
      isDue ||= append.urgency !== 'lazy';
    }
    return (hasRecords && isDue) || this.#transaction !== undefined;
  }

  get isInTransaction(): boolean {
    return this.#transaction !== undefined;
  }

  push(append: PendingAppend): void {
    this.#waiting.push(append);
  }

  /** Removes and returns the appends without records, which only wait for earlier ones. */
  takeEmpty(): PendingAppend[] {
    const empty = this.#waiting.filter((append) => !hasWork(append));
    if (empty.length > 0) this.#waiting = this.#waiting.filter(hasWork);
    return empty;
  }

  /** Removes and returns all appends, including an unfinished transaction. */
  takeAll(): readonly PendingAppend[] {
    const all = this.appends;
    this.#waiting = [];
    this.#transaction = undefined;
    return all;
  }

  /**
   * Takes the content of the next frame, at most `limit` bytes. Returns undefined if the first append does not fit.
   * @param leading records to put before those of the appends
   */
  take(limit: number, leading: readonly LogRecord[] = []): FrameDraft | undefined {
    const continues = this.#transaction !== undefined;
    const draft: FrameDraft = { records: leading.slice(), appends: [], continues, firstSegment: undefined };
    let left = limit - totalBytes(leading);
    if (this.#transaction !== undefined) {
      left = this.#continueTransaction(this.#transaction, draft, left);
      if (draft.records.length === 0) return undefined;
    }
    let taken = 0;
    while (this.#transaction === undefined) {
      const append = this.#waiting[taken];
      if (append === undefined) break;
      if (append.bytes > this.limit) {
        if (!this.#fitsStart(append, left)) break;
        taken += 1;
        draft.records.push(begin);
        this.#transaction = { append, next: 0 };
        this.#continueTransaction(this.#transaction, draft, left - delimiterBytes);
        break;
      }
      if (append.bytes > left) break;
      taken += 1;
      left -= append.bytes;
      for (const record of append.records) draft.records.push(record);
      draft.appends.push(append);
      draft.firstSegment = append.firstSegment ?? draft.firstSegment;
    }
    this.#waiting = this.#waiting.slice(taken);
    return taken === 0 && !continues ? undefined : draft;
  }

  #fitsStart({ records: [first] }: PendingAppend, left: number): boolean {
    return first !== undefined && recordBytes(first) + delimiterBytes <= left;
  }

  /** Moves the records that fit, and the `end` record after the last one. Returns the remaining bytes. */
  #continueTransaction(transaction: Transaction, draft: FrameDraft, limit: number): number {
    const { records } = transaction.append;
    let left = limit;
    for (;;) {
      const record = records[transaction.next];
      const bytes = record === undefined ? delimiterBytes : recordBytes(record);
      if (bytes > left) return left;
      left -= bytes;
      draft.records.push(record ?? end);
      if (record === undefined) break;
      transaction.next += 1;
    }
    this.#transaction = undefined;
    draft.appends.push(transaction.append);
    draft.firstSegment = transaction.append.firstSegment ?? draft.firstSegment;
    return left;
  }
}
