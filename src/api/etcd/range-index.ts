import { beginningOf } from '../../runtime/bytes.js';
import { contains, unlimited, type KeyRange } from '../../state/mvcc/key-range.js';
import { TextMap } from '../../runtime/text-map.js';

interface Ranged {
  readonly range: KeyRange;
}

function insert<Item>(sets: TextMap<Set<Item>>, name: string, item: Item): void {
  const items = sets.get(name);
  if (items === undefined) sets.set(name, new Set([item]));
  else items.add(item);
}

function remove<Item>(sets: TextMap<Set<Item>>, name: string, item: Item): void {
  const items = sets.get(name);
  items?.delete(item);
  if (items?.size === 0) sets.delete(name);
}

/** The longest common prefix of the bounds of a range, which all keys in the range begin with. */
function commonPrefix(key: string, end: string): string {
  if (end === unlimited) return '';
  let length = 0;
  while (length < key.length && key.charCodeAt(length) === end.charCodeAt(length)) length += 1;
  return beginningOf(key, length);
}

/**
 * Finds the items whose ranges contain a key. Its cost hardly depends on their number: single keys are in one map, and ranges in a
 * map for each length of a common prefix.
 */
export class RangeIndex<Item extends Ranged> {
  readonly #keys = new TextMap<Set<Item>>();
  readonly #ranges = new Map<number, TextMap<Set<Item>>>();

  add(item: Item): void {
    const { key, end } = item.range;
    if (end === undefined) {
      insert(this.#keys, key, item);
      return;
    }
    const prefix = commonPrefix(key, end);
    const ranges = this.#ranges.get(prefix.length) ?? new TextMap<Set<Item>>();
    this.#ranges.set(prefix.length, ranges);
    insert(ranges, prefix, item);
  }

  delete(item: Item): void {
    const { key, end } = item.range;
    if (end === undefined) {
      remove(this.#keys, key, item);
      return;
    }
    const prefix = commonPrefix(key, end);
    const ranges = this.#ranges.get(prefix.length);
    if (ranges === undefined) return;
    remove(ranges, prefix, item);
    if (ranges.size === 0) this.#ranges.delete(prefix.length);
  }

  /** Calls `visit` for each item whose range contains the key. It may remove items. */
  forEach(key: string, visit: (item: Item) => void): void {
    for (const item of this.#keys.get(key) ?? noItems) visit(item);
    for (const [length, ranges] of this.#ranges) {
      if (length > key.length) continue;
      for (const item of ranges.get(key.slice(0, length)) ?? noItems)
        if (contains(item.range, key)) visit(item);
    }
  }
}

const noItems: readonly never[] = [];
