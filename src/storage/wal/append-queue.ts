import { logRecord, recordBytes, type LogRecord } from './record.js';

/** An append whose records are not synced yet. */
export interface PendingAppend {
  readonly records: readonly LogRecord[];
  /** Encoded size of the records. */
  readonly bytes: number;
  /** May be delayed to share a frame, and while there is no space. */
  readonly lazy: boolean;
  /** Belongs to a truncation, which may use the reserve when the disk is full. */
  readonly truncating: boolean;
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
  // Numbers of waiting appends, without the transaction.
  #withWork = 0;
  #urgentWithWork = 0;
  #urgent = 0;
  #truncating = 0;
  #bytes = 0;

  /** @param limit of the records in a frame, in bytes */
  constructor(private readonly limit: number) {}

  /** Longest record that a frame can hold together with both transaction delimiters. */
  get recordLimitBytes(): number {
    return this.limit - 2 * delimiterBytes;
  }

  get isEmpty(): boolean {
    return this.#waiting.length === 0 && this.#transaction === undefined;
  }

  /** Whether records are waiting, lazy or not. */
  get hasRecords(): boolean {
    return this.#withWork > 0 || this.#transaction !== undefined;
  }

  /** Whether a non-lazy append is waiting, with or without records. */
  get hasWaiter(): boolean {
    return this.#urgent > 0 || this.#transaction !== undefined;
  }

  /** Whether records of a non-lazy append are waiting. */
  get hasUrgentRecords(): boolean {
    return this.#urgentWithWork > 0 || this.#transaction !== undefined;
  }

  get isTruncating(): boolean {
    return this.#truncating > 0 || this.#transaction?.append.truncating === true;
  }

  /** Encoded size of all waiting records. */
  get bytes(): number {
    return this.#bytes + (this.#transaction?.append.bytes ?? 0);
  }

  get isInTransaction(): boolean {
    return this.#transaction !== undefined;
  }

  push(append: PendingAppend): void {
    this.#waiting.push(append);
    this.#count(append, 1);
  }

  /** Removes and returns the appends without records, which only wait for earlier ones. */
  takeEmpty(): PendingAppend[] {
    const empty = this.#waiting.filter((append) => !hasWork(append));
    if (empty.length > 0) this.#waiting = this.#waiting.filter(hasWork);
    for (const append of empty) this.#count(append, -1);
    return empty;
  }

  /** Removes and returns all appends, including an unfinished transaction. */
  takeAll(): PendingAppend[] {
    const all = [...(this.#transaction === undefined ? [] : [this.#transaction.append]), ...this.#waiting];
    this.#waiting = [];
    this.#transaction = undefined;
    this.#withWork = this.#urgentWithWork = this.#urgent = this.#truncating = this.#bytes = 0;
    return all;
  }

  /** Takes the content of the next frame, at most `limit` bytes. Returns undefined if the first append does not fit. */
  take(limit: number): FrameDraft | undefined {
    const continues = this.#transaction !== undefined;
    const draft: FrameDraft = { records: [], appends: [], continues, firstSegment: undefined };
    let left = limit;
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
      this.#takeAppend(append, draft);
    }
    for (const append of this.#waiting.splice(0, taken)) this.#count(append, -1);
    return taken === 0 && !continues ? undefined : draft;
  }

  #takeAppend(append: PendingAppend, draft: FrameDraft): void {
    for (const record of append.records) draft.records.push(record);
    draft.appends.push(append);
    draft.firstSegment = append.firstSegment ?? draft.firstSegment;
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

  #count(append: PendingAppend, by: number): void {
    const isWork = hasWork(append);
    this.#bytes += by * append.bytes;
    if (isWork) this.#withWork += by;
    if (append.truncating) this.#truncating += by;
    if (append.lazy) return;
    this.#urgent += by;
    if (isWork) this.#urgentWithWork += by;
  }
}
