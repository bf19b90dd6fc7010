import type { KeyRange } from '../../state/mvcc/key-range.js';

/** Lists that can be paged through at once without counting again. */
const listLimit = 1024;
const nameLimitLength = 4096;

const nameOf = ({ key, end = '' }: KeyRange, revision: number): string =>
  `${revision} ${key.length} ${key}${end}`;

/**
 * Each page of a list reports the number of keys from its start to the end of the range. Counting them would make paging quadratic, so a
 * page leaves the count for the next one. What a revision contains never changes.
 */
export class PageCounts {
  readonly #counts = new Map<string, number>();
  /** The key of the last count of each list. */
  readonly #lastKeys = new Map<string, string>();

  /** @param range begins with a key that exists, so that it does not matter how a client continues */
  get(range: KeyRange, revision: number): number | undefined {
    return this.#counts.get(nameOf(range, revision));
  }

  /** Returns the last count of the same list, if it begins before the range. Other replicas may have served the pages in between. */
  before(range: KeyRange, revision: number): { readonly key: string; readonly count: number } | undefined {
    const key = this.#lastKeys.get(nameOf({ ...range, key: '' }, revision));
    if (key === undefined || key >= range.key) return undefined;
    const count = this.get({ ...range, key }, revision);
    return count === undefined ? undefined : { key, count };
  }

  set(range: KeyRange, revision: number, count: number): void {
    const name = nameOf(range, revision);
    if (name.length > nameLimitLength) return;
    this.#counts.set(name, count);
    this.#lastKeys.set(nameOf({ ...range, key: '' }, revision), range.key);
    for (const map of [this.#counts, this.#lastKeys]) {
      const [oldest = name] = map.keys();
      if (map.size > listLimit) map.delete(oldest);
    }
  }
}
