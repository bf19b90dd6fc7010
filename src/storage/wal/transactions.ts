import type { LogRecord } from './record.js';

/**
 * Joins the records of appends that span several frames. A transaction counts only with its `end` record. A frame that
 * does not continue an open transaction aborts it.
 */
export class TransactionAssembler {
  #open: LogRecord[] | undefined;

  /** Returns the records committed by this frame, in order, without `begin` and `end`. */
  complete(records: readonly LogRecord[], continues: boolean): readonly LogRecord[] {
    if (!continues) this.#open = undefined;
    // The `begin` record can be missing: its segment was deleted, or its frame is damaged.
    else this.#open ??= [];
    if (this.#open === undefined && !records.some(({ kind }) => kind === 'begin')) return records;
    const complete: LogRecord[] = [];
    for (const record of records) {
      if (record.kind === 'begin') {
        this.#open = [];
      } else if (record.kind === 'end') {
        for (const earlier of this.#open ?? []) complete.push(earlier);
        this.#open = undefined;
      } else {
        (this.#open ?? complete).push(record);
      }
    }
    return complete;
  }
}
