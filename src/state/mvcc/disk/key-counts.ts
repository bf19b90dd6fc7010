/**
 * Counting keys in the index takes a microsecond for each, and much longer from disk. The state file therefore divides the keys into
 * spans, and stores how many exist in each. A count adds up the spans within its range, and reads the index only at its two ends.
 *
 * The spans differ between replicas. Each commit updates them with the index, so they always describe the revision of the file.
 */

import { countBefore } from '../../../runtime/binary-search.js';
import { copyOf, writeBinaryString } from '../../../runtime/bytes.js';
import { rowsOf, type Table, type TableBatch } from '../../../runtime/table.js';
import { commonPrefixLength, compareKeys } from '../key-range.js';
import { addressOf, after, readInteger, sections } from './layout.js';

/** The keys from `start` to the start of the next span. */
export interface Span {
  /** Names its row, because a key can be too long for that. */
  readonly id: number;
  readonly start: string;
  readonly keyCount: number;
  /** False while rows of the index from before state version 12 can lack their summaries. */
  readonly isSummarized: boolean;
  /** Its keys after the last attempt to split it. Long keys can prevent that, so the next one waits until they have doubled. Not stored. */
  readonly unsplitCount?: number;
}

/** Whole spans. */
export interface CountedRange {
  readonly first: string;
  /** Undefined for all keys from `first` on. */
  readonly end: string | undefined;
  readonly keyCount: number;
}

/** The usual size of a span. It keeps both the spans and the keys at the ends of a range few. */
export const spanKeysFor = (keyCount: number): number => Math.max(2, Math.ceil(Math.sqrt(keyCount) / 2));

/** The starts of all spans are in memory, so a longer one needs enough keys in the span before it. */
const startLimitBytes = { perSpan: 4096, perKey: 64 } as const;

/** The number of keys that justify a start of this length. */
export const keysForStart = (startBytes: number): number =>
  (startBytes - startLimitBytes.perSpan) / startLimitBytes.perKey;

/**
 * The shortest start for a span that has `key`, and not the key before it. Undefined if it is too long.
 * @param keyCount of the span that would end there
 */
export function startBetween(before: string, key: string, keyCount: number): string | undefined {
  const length = commonPrefixLength(before, key) + 1;
  return keyCount < keysForStart(length) ? undefined : copyOf(key.slice(0, length));
}

const at = { id: 0, keyCount: 8, isSummarized: 16, start: 17 } as const;

export const spanRow = ({ id }: Span): string => sections.spans + addressOf(id);

export function putSpan(batch: TableBatch, span: Span): void {
  const offset = batch.reserve(spanRow(span), at.start + span.start.length);
  batch.view.setFloat64(offset + at.id, span.id, true);
  batch.view.setFloat64(offset + at.keyCount, span.keyCount, true);
  batch.view.setUint8(offset + at.isSummarized, Number(span.isSummarized));
  writeBinaryString(batch.buffer, span.start, offset + at.start);
}

const readSpan = (row: Buffer): Span => ({
  id: readInteger(row, at.id),
  start: row.toString('latin1', at.start),
  keyCount: readInteger(row, at.keyCount),
  isSummarized: row[at.isSummarized] === 1,
});

export const keysIn = (spans: readonly Span[]): number =>
  spans.reduce((sum, { keyCount }) => sum + keyCount, 0);

/** The spans of one commit. Immutable, so a long read can keep them. */
export class KeyCounts {
  readonly isSummarized: boolean;

  /** @param spans in order. The first one starts with the empty key */
  constructor(readonly spans: readonly Span[]) {
    this.isSummarized = spans.every((span) => span.isSummarized);
  }

  /** Returns undefined for a file from before state version 12. @throws TableDamage */
  static read(table: Table, keyCount: number): KeyCounts | undefined {
    const rows = rowsOf({ table }, sections.spans, after(sections.spans));
    const spans = Array.from(rows, ([, row]) => readSpan(row));
    if (spans.length === 0) return undefined;
    spans.sort((one, other) => compareKeys(one.start, other.start));
    if (spans[0]?.start !== '' || keysIn(spans) !== keyCount) throw table.damaged('its key counts are wrong');
    return new KeyCounts(spans);
  }

  /** The spans that lie wholly within a range; undefined if there are none. @param end undefined for all keys from `first` on */
  within(first: string, end: string | undefined): CountedRange | undefined {
    const { spans } = this;
    const from = countBefore(spans, ({ start }) => start < first);
    const to = end === undefined ? spans.length : countBefore(spans, ({ start }) => start <= end) - 1;
    const inner = spans.slice(from, to);
    return inner[0] && { first: inner[0].start, end: spans[to]?.start, keyCount: keysIn(inner) };
  }
}

/** Makes the spans for keys that arrive in order. */
export class SpanBuilder {
  readonly #spans: Span[] = [];
  #start = '';
  #lastKey = '';
  #spanCount = 0;
  #totalCount = 0;

  add(key: string): void {
    const isFull = this.#spanCount >= spanKeysFor(this.#totalCount);
    const start = isFull ? startBetween(this.#lastKey, key, this.#spanCount) : undefined;
    if (start !== undefined) {
      this.#endSpan();
      this.#start = start;
    }
    this.#lastKey = key;
    this.#spanCount += 1;
    this.#totalCount += 1;
  }

  finish(batch: TableBatch): KeyCounts {
    this.#endSpan();
    for (const span of this.#spans) putSpan(batch, span);
    return new KeyCounts(this.#spans);
  }

  #endSpan(): void {
    const id = this.#spans.length;
    this.#spans.push({ id, start: this.#start, keyCount: this.#spanCount, isSummarized: true });
    this.#spanCount = 0;
  }
}
