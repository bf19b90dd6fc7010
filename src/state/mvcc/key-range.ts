/** The keys from `key` to `end`, without `end`. An undefined end means `key` alone, and `unlimited` all keys from `key` on. */
export interface KeyRange {
  readonly key: string;
  readonly end: string | undefined;
}

export const unlimited = '\0';

/** No key is empty. */
export const everyKey: KeyRange = { key: '\0', end: unlimited };

export const oneKey = (key: string): KeyRange => ({ key, end: undefined });

/** The first key behind a range; undefined if there is none. */
export const endOf = ({ key, end }: KeyRange): string | undefined =>
  end === undefined ? `${key}\0` : end === unlimited ? undefined : end;

export const contains = ({ key: first, end }: KeyRange, key: string): boolean =>
  end === undefined ? key === first : key >= first && (end === unlimited || key < end);

export function covers(outer: KeyRange, inner: KeyRange): boolean {
  const [outerEnd, innerEnd] = [endOf(outer), endOf(inner)];
  return (
    outer.key <= inner.key && (outerEnd === undefined || (innerEnd !== undefined && innerEnd <= outerEnd))
  );
}

export function overlaps(one: KeyRange, other: KeyRange): boolean {
  return contains(one, other.key) || contains(other, one.key);
}

/** The keys that begin with a prefix. */
export function withPrefix(prefix: string): KeyRange {
  // A last byte of 0xff has no successor, so the one before it is increased.
  let length = prefix.length;
  while (length > 0 && prefix.charCodeAt(length - 1) === 0xff) length -= 1;
  if (length === 0) return { key: prefix, end: unlimited };
  const successor = String.fromCharCode(prefix.charCodeAt(length - 1) + 1);
  return { key: prefix, end: prefix.slice(0, length - 1) + successor };
}

export const compareKeys = (one: string, other: string): number => (one < other ? -1 : one > other ? 1 : 0);

/** Compares halves, because a loop over the bytes of a long key takes many times as long. */
export function commonPrefixLength(one: string, other: string): number {
  let low = 0;
  let high = Math.min(one.length, other.length);
  while (low < high) {
    const middle = (low + high + 1) >>> 1;
    if (one.slice(low, middle) === other.slice(low, middle)) low = middle;
    else high = middle - 1;
  }
  return low;
}
