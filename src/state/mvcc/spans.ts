import { countBefore } from '../../runtime/binary-search.js';
import { fromBinaryString } from '../../runtime/bytes.js';
import { shortened } from '../../runtime/printable.js';
import { endOf, unlimited, withPrefix, type KeyRange } from './key-range.js';

/** The keys from `start` to `end`, without `end`. A partition is a sorted list of spans that covers all keys. */
export interface Span {
  readonly start: string;
  readonly end: string;
}

/** Sorts after every key. */
export const endless = '\u0100';
export const allKeys: Span = { start: '', end: endless };

/** Part of the state version. This many bytes of a key determine its shard. */
export const borderLimitBytes = 256;

/** A range without keys counts as its first key, so that it has an owner. */
export function spanOf(range: KeyRange): Span {
  const end = endOf(range) ?? endless;
  return { start: range.key, end: end > range.key ? end : `${range.key}\0` };
}

export const prefixSpan = (prefix: string): Span => spanOf(withPrefix(prefix));

export const keyRangeOf = ({ start, end }: Span): KeyRange => ({
  key: start,
  end: end === endless ? unlimited : end,
});

export const overlaps = (one: Span, other: Span): boolean => one.start < other.end && other.start < one.end;

export const includes = ({ start, end }: Span, key: string): boolean => key >= start && key < end;

export const partsIn = <Part extends Span>(partition: readonly Part[], span: Span): Part[] =>
  partition.slice(
    countBefore(partition, ({ end }) => end <= span.start),
    countBefore(partition, ({ start }) => start < span.end),
  );

/** The keys at which a sorted list of spans begins or ceases to cover keys. */
const edgesOf = (spans: readonly Span[]): string[] =>
  spans.flatMap(({ start, end }, index) => [
    ...(spans[index - 1]?.end === start ? [] : [start]),
    ...(spans[index + 1]?.start === end ? [] : [end]),
  ]);

/** Whether two sorted lists of spans cover the same keys, however they are divided. */
export function haveSameKeys(one: readonly Span[], other: readonly Span[]): boolean {
  const [edges, otherEdges] = [edgesOf(one), edgesOf(other)];
  return edges.length === otherEdges.length && edges.every((edge, index) => edge === otherEdges[index]);
}

export function cutAt<Part extends Span>(partition: readonly Part[], keys: readonly string[]): Part[] {
  const parts = [...partition];
  for (const key of keys) {
    const index = countBefore(parts, ({ end }) => end <= key);
    const part = parts[index];
    if (part !== undefined && part.start !== key)
      parts.splice(index, 1, { ...part, end: key }, { ...part, start: key });
  }
  return parts;
}

/** Changes exactly the keys of a span, and cuts the partition as needed. */
export const updated = <Part extends Span>(
  partition: readonly Part[],
  span: Span,
  change: (part: Part) => Partial<Part>,
): Part[] =>
  cutAt(partition, [span.start, span.end]).map((part) =>
    overlaps(part, span) ? { ...part, ...change(part) } : part,
  );

export const quotedKey = (key: string): string =>
  JSON.stringify(shortened(fromBinaryString(key).toString(), 100));
