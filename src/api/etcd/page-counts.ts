import sortedBTree from 'sorted-btree';
import type { TimeSlices } from '../../runtime/time-slices.js';
import { compareKeys } from '../../state/mvcc/key-range.js';
import type { ExistingKeys } from '../../state/read-view.js';

const memoryLimitBytes = 16 * 2 ** 20;
/** Approximate memory of a mark and of a list, without their keys. */
const markBytes = 96;
const listBytes = 512;
const markedKeyLimitBytes = 4096;
const leastKeysPerMark = 32;
/** A count that would leave more marks spaces them further apart. Later pages fill the gaps. */
const marksPerCount = 1024;

/** The end of a page, and the list to which it belongs. */
export interface PageEnd {
  readonly lastKey: string;
  readonly rangeEnd: string;
  readonly revision: number;
  /** The limit of the request, or 0 if no further page is expected. */
  readonly pageKeys: number;
}

interface List {
  /** For some keys, the number of keys between them and the end of the range. */
  readonly marks: sortedBTree.default<string, number>;
  bytes: number;
}

type Mark = readonly [key: string, count: number];

/**
 * Each page of a list reports the number of keys from its start to the end of the range. Counting them would make paging quadratic, so a
 * count leaves marks where later pages will end, and stops at the first mark. What a revision contains never changes.
 */
export class PageCounts {
  /** The least recently used list comes first. */
  readonly #lists = new Map<string, List>();
  #bytes = 0;

  /** Counts the keys after a page. */
  async countAfter(page: PageEnd, keysIn: ExistingKeys, slices: TimeSlices): Promise<number> {
    const { lastKey, rangeEnd, revision, pageKeys } = page;
    const name = `${revision} ${rangeEnd}`;
    const [markedKey, markedCount = 0] = this.#use(name)?.marks.getPairOrNextHigher(lastKey) ?? [];
    if (markedKey === lastKey) return markedCount;
    const end = markedKey === undefined ? rangeEnd : `${markedKey}\0`;
    let spacing = pageKeys > 0 ? pageKeys * Math.ceil(leastKeysPerMark / pageKeys) : Infinity;
    let passed: Mark[] = [[lastKey, 0]];
    let count = 0;
    await slices.forEach(keysIn({ key: `${lastKey}\0`, end }), (key) => {
      if (key === undefined || ++count % spacing > 0 || key.length > markedKeyLimitBytes) return;
      if (passed.push([key, count]) <= marksPerCount) return;
      spacing *= 2;
      passed = passed.filter(([, position]) => position % spacing === 0);
    });
    const total = count + markedCount;
    if (count >= leastKeysPerMark)
      this.#add(
        name,
        passed.map(([key, position]) => [key, total - position]),
      );
    return total;
  }

  #use(name: string): List | undefined {
    const list = this.#lists.get(name);
    if (list !== undefined && this.#lists.delete(name)) this.#lists.set(name, list);
    return list;
  }

  #add(name: string, marks: readonly Mark[]): void {
    const list = this.#use(name) ?? {
      marks: new sortedBTree.default<string, number>(undefined, compareKeys),
      bytes: 0,
    };
    let addedBytes = list.bytes === 0 ? listBytes + name.length : 0;
    for (const [key, count] of marks) if (list.marks.set(key, count)) addedBytes += markBytes + key.length;
    list.bytes += addedBytes;
    this.#bytes += addedBytes;
    this.#lists.set(name, list);
    for (const [oldest, { bytes }] of this.#lists) {
      if (this.#bytes <= memoryLimitBytes) return;
      this.#lists.delete(oldest);
      this.#bytes -= bytes;
    }
  }
}
