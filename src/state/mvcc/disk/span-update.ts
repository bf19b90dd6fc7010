/**
 * Updates the key counts within a commit: splits spans that have grown, counts the changes, and joins spans that have shrunk.
 *
 * Splitting also converts a file from before state version 12. Such a file begins as one span that is not summarized, and each commit
 * splits some keys off it and rewrites their rows of the index. Both forms of a row can be read, so any commit can be the last one.
 */

import { countBefore } from '../../../runtime/binary-search.js';
import type { TableBatch } from '../../../runtime/table.js';
import {
  KeyCounts,
  keysForStart,
  keysIn,
  putSpan,
  spanKeysFor,
  spanRow,
  startBetween,
  type Span,
} from './key-counts.js';
import { extraRowsOf, IndexEntry, isLong } from './key-index.js';
import type { StoredVersions } from './stored-versions.js';

/** A conversion reads a record, often from disk, so it counts as this many rows of the index. */
const rowsPerConversion = 8;

export class SpanUpdate {
  readonly #before: readonly Span[];
  readonly #spanKeys: number;
  #spans: readonly Span[];
  readonly #added = new Map<number, number>();
  #nextId: number;
  #restRows = 0;

  /** @param keyCount of the store */
  constructor(
    private readonly stored: StoredVersions,
    private readonly batch: TableBatch,
    keyCount: number,
  ) {
    this.#spans = this.#before = stored.counts?.spans ?? [];
    this.#spanKeys = spanKeysFor(keyCount);
    this.#nextId = 1 + this.#before.reduce((highest, { id }) => Math.max(highest, id), -1);
  }

  /** Must precede the changes of the commit, which replace the rows that it converts. Yields the bytes of each step. */
  *split(limitRows: number): Generator<number> {
    const spans: Span[] = [];
    this.#restRows = limitRows;
    for (const [position, span] of this.#before.entries()) {
      const end = this.#before[position + 1]?.start;
      let rest: Span | undefined = span;
      while (rest && this.#restRows > 0 && (!rest.isSummarized || this.#hasGrown(rest)))
        rest = yield* this.#splitOff(rest, end, spans);
      if (rest) spans.push(rest);
    }
    this.#spans = spans;
  }

  /** @param addedKeys 1 for a new key, and -1 for a deleted one */
  count(key: string, addedKeys: number): void {
    if (addedKeys === 0) return;
    const position = countBefore(this.#spans, ({ start }) => start <= key) - 1;
    this.#added.set(position, addedKeys + (this.#added.get(position) ?? 0));
  }

  /** Writes the spans that have changed. @param keyCount in the index after the commit @throws TableDamage */
  finish(keyCount: number): KeyCounts {
    const { batch } = this;
    const spans =
      this.#spans.length === 0 ? [{ id: 0, start: '', keyCount, isSummarized: false }] : this.#joined();
    if (keysIn(spans) !== keyCount) throw this.stored.table.damaged('its key counts are wrong');
    const removed = new Map(this.#before.map((span) => [span.id, span]));
    for (const span of spans) {
      if (removed.get(span.id) !== span) putSpan(batch, span);
      removed.delete(span.id);
    }
    for (const span of removed.values()) batch.delete(spanRow(span));
    return new KeyCounts(spans);
  }

  #hasGrown({ keyCount, unsplitCount = 0 }: Span): boolean {
    return keyCount > 2 * Math.max(this.#spanKeys, unsplitCount);
  }

  /** Adds the first keys of a span to `spans`, as a span that is summarized. Returns the rest, if any. */
  *#splitOff(span: Span, end: string | undefined, spans: Span[]): Generator<number, Span | undefined> {
    const { stored } = this;
    let keyCount = 0;
    let lastKey: string | undefined;
    for (const page of stored.index.pages(span.start, end)) {
      if (page.length === 0) yield 0;
      for (const entry of page) {
        const { key } = entry;
        const isFull = keyCount >= this.#spanKeys || this.#restRows <= 0;
        const start = isFull && lastKey !== undefined ? startBetween(lastKey, key, keyCount) : undefined;
        if (start !== undefined) {
          spans.push({ ...span, keyCount, isSummarized: true, unsplitCount: keyCount });
          return { ...span, id: this.#nextId++, start, keyCount: span.keyCount - keyCount, unsplitCount: 0 };
        }
        lastKey = key;
        this.#restRows -= 1 + extraRowsOf(key);
        if (!entry.isDeleted) keyCount += 1;
        if (!span.isSummarized && entry instanceof IndexEntry && !entry.isDeleted && !isLong(entry)) {
          stored.index.put(this.batch, stored.at(entry), entry.number, true);
          this.#restRows -= rowsPerConversion;
        }
        yield key.length;
      }
    }
    if (keyCount !== span.keyCount) throw stored.table.damaged('its index does not match its key counts');
    spans.push({ ...span, isSummarized: true, unsplitCount: keyCount });
    return undefined;
  }

  #joined(): Span[] {
    const spans: Span[] = [];
    for (const [position, before] of this.#spans.entries()) {
      const addedKeys = this.#added.get(position) ?? 0;
      const span = addedKeys === 0 ? before : { ...before, keyCount: before.keyCount + addedKeys };
      const last = spans.at(-1);
      const keyCount = (last?.keyCount ?? Infinity) + span.keyCount;
      const isSmall = keyCount <= Math.max(this.#spanKeys, keysForStart(span.start.length) / 2);
      if (last?.isSummarized === true && span.isSummarized && isSmall)
        spans[spans.length - 1] = { ...last, keyCount };
      else spans.push(span);
    }
    return spans;
  }
}
