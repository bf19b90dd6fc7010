import { endOf, unlimited, type KeyRange } from '../mvcc/key-range.js';

interface Interval {
  readonly start: string;
  /** The first key behind it; undefined if there is none. */
  readonly end: string | undefined;
}

const isBehind = (key: string, { end }: Interval): boolean => end !== undefined && key >= end;

/** A set of keys, built from ranges. Ranges that touch are merged, so each range of keys in the set lies within one of them. */
export class KeySet {
  readonly #intervals: readonly Interval[];

  constructor(ranges: readonly KeyRange[]) {
    const sorted = ranges
      .map((range): Interval => ({ start: range.key, end: endOf(range) }))
      .sort((one, other) => (one.start < other.start ? -1 : 1));
    const merged: Interval[] = [];
    for (const next of sorted) {
      const last = merged.at(-1);
      if (last === undefined || (last.end !== undefined && next.start > last.end)) merged.push(next);
      else if (next.end === undefined || isBehind(next.end, last))
        merged[merged.length - 1] = { start: last.start, end: next.end };
    }
    this.#intervals = merged;
  }

  get isEmpty(): boolean {
    return this.#intervals.length === 0;
  }

  equals(other: KeySet): boolean {
    const others = other.#intervals;
    const isSame = ({ start, end }: Interval, at: number): boolean =>
      start === others[at]?.start && end === others[at].end;
    return other === this || (others.length === this.#intervals.length && this.#intervals.every(isSame));
  }

  /** The parts of a range that are in the set, in order. */
  *within(range: KeyRange): Generator<KeyRange> {
    const limit = endOf(range);
    for (const interval of this.#intervals) {
      const key = interval.start > range.key ? interval.start : range.key;
      const end = limit === undefined || isBehind(limit, interval) ? interval.end : limit;
      // Only the empty key, which does not exist, lies before the key that also stands for `unlimited`.
      if (end === undefined || (key < end && end !== unlimited)) yield { key, end: end ?? unlimited };
    }
  }

  /** Whether all keys of a range are in the set. */
  covers(range: KeyRange): boolean {
    const end = endOf(range);
    const interval = this.#intervals.findLast(({ start }) => start <= range.key);
    if (interval === undefined || isBehind(range.key, interval)) return false;
    return interval.end === undefined || (end !== undefined && end <= interval.end);
  }
}
