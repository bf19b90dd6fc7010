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

  /** @param range begins with a key that exists, so that it does not matter how a client continues */
  get(range: KeyRange, revision: number): number | undefined {
    return this.#counts.get(nameOf(range, revision));
  }

  set(range: KeyRange, revision: number, count: number): void {
    const name = nameOf(range, revision);
    if (name.length > nameLimitLength) return;
    this.#counts.set(name, count);
    const [oldest = name] = this.#counts.keys();
    if (this.#counts.size > listLimit) this.#counts.delete(oldest);
  }
}
