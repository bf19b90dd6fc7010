import sortedBTree from 'sorted-btree';
import { ampleMemory } from '../../runtime/memory-plan.js';
import { compareKeys, type KeyRange } from '../../state/mvcc/key-range.js';
import type { CountKeys } from '../../state/reads/read-view.js';
import { TextMap } from '../../runtime/text-map.js';

/** Approximate memory of a mark and of a list, without their keys. */
const markBytes = 96;
const listBytes = 512;
const markedKeyLimitBytes = 4096;
/** Fewer keys are counted again. */
const leastMarkedCount = 32;

/** The keys that were read for a page, and the list to which it belongs. */
export interface Page {
  readonly firstKey: string;
  readonly lastKey: string;
  readonly keyCount: number;
  readonly rangeEnd: string;
  readonly revision: number;
  /** Whether the reader of the page has all keys of a range. */
  readonly hasRange: (range: KeyRange) => boolean;
}

interface List {
  /** For some keys, the number of keys between them and the end of the range. */
  readonly marks: sortedBTree.default<string, number>;
  bytes: number;
}

/**
 * Each page of a list reports the number of keys from its start to the end of the range. Counting them would make paging quadratic, so a
 * page leaves a mark, and the next one counts only the keys between the two: none, unless other replicas have served pages meanwhile. What
 * a revision contains never changes, but the keys between a mark and a page can have moved to another group.
 */
export class PageCounts {
  /** The least recently used list comes first. */
  readonly #lists = new TextMap<List>();
  readonly #limitBytes: number;
  #bytes = 0;

  constructor(plan = ampleMemory) {
    this.#limitBytes = plan.bytesFor('pageCounts');
  }

  /** Counts the keys after a page. */
  async countAfter(page: Page, countKeys: CountKeys): Promise<number> {
    const { firstKey, lastKey, keyCount, rangeEnd, revision, hasRange } = page;
    const name = `${revision} ${rangeEnd}`;
    const [markedKey, markedCount = 0] = this.#use(name)?.marks.getPairOrNextLower(lastKey) ?? [];
    if (markedKey === lastKey) return markedCount;
    const between = markedKey === undefined ? undefined : { key: `${markedKey}\0`, end: `${lastKey}\0` };
    let count: number;
    // A page reads one key beyond its limit, which is the first of the next one.
    if (markedKey === firstKey) count = markedCount - (keyCount - 1);
    else if (between && hasRange(between)) count = markedCount - (await countKeys(between));
    else count = await countKeys({ key: `${lastKey}\0`, end: rangeEnd });
    if (count >= leastMarkedCount && lastKey.length <= markedKeyLimitBytes)
      this.#moveMark(name, markedKey, lastKey, count);
    return count;
  }

  #use(name: string): List | undefined {
    const list = this.#lists.get(name);
    if (list !== undefined && this.#lists.delete(name)) this.#lists.set(name, list);
    return list;
  }

  #moveMark(name: string, from: string | undefined, to: string, count: number): void {
    const list = this.#use(name) ?? {
      marks: new sortedBTree.default<string, number>(undefined, compareKeys),
      bytes: 0,
    };
    let addedBytes = list.bytes === 0 ? listBytes + name.length : 0;
    if (from !== undefined && list.marks.delete(from)) addedBytes -= markBytes + from.length;
    if (list.marks.set(to, count)) addedBytes += markBytes + to.length;
    list.bytes += addedBytes;
    this.#bytes += addedBytes;
    this.#lists.set(name, list);
    for (const [oldest, { bytes }] of this.#lists) {
      if (this.#bytes <= this.#limitBytes) return;
      this.#lists.delete(oldest);
      this.#bytes -= bytes;
    }
  }
}
