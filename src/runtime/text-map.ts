// V8 hashes a long string by its length alone. In a plain Map or Set, a lookup therefore compares a long key with all others of that
// length. These collections find long keys in a B-tree instead, and keep the order of insertion. Use them for the keys of clients.
import sortedBTree from 'sorted-btree';

const longestHashedLength = 16_383;

/** Stands for a long key in a Map, which hashes an object by its identity. */
interface LongKey {
  readonly text: string;
}

const compare = (one: string, other: string): number => (one === other ? 0 : one < other ? -1 : 1);
const textOf = (handle: string | LongKey): string => (typeof handle === 'string' ? handle : handle.text);

export class TextMap<Value> {
  readonly #entries = new Map<string | LongKey, Value>();
  #longKeys: sortedBTree.default<string, LongKey> | undefined;

  get size(): number {
    return this.#entries.size;
  }

  has(key: string): boolean {
    return this.#entries.has(this.#handleOf(key));
  }

  get(key: string): Value | undefined {
    return this.#entries.get(this.#handleOf(key));
  }

  set(key: string, value: Value): this {
    const handle = this.#handleOf(key);
    if (typeof handle !== 'string' && !this.#entries.has(handle)) {
      this.#longKeys ??= new sortedBTree.default<string, LongKey>(undefined, compare);
      this.#longKeys.set(key, handle);
    }
    this.#entries.set(handle, value);
    return this;
  }

  delete(key: string): boolean {
    const handle = this.#handleOf(key);
    if (typeof handle !== 'string') this.#longKeys?.delete(key);
    return this.#entries.delete(handle);
  }

  *keys(): Generator<string> {
    for (const handle of this.#entries.keys()) yield textOf(handle);
  }

  values(): IterableIterator<Value> {
    return this.#entries.values();
  }

  *[Symbol.iterator](): Generator<[string, Value]> {
    for (const [handle, value] of this.#entries) yield [textOf(handle), value];
  }

  #handleOf(key: string): string | LongKey {
    if (key.length <= longestHashedLength) return key;
    return this.#longKeys?.get(key) ?? { text: key };
  }
}

export class TextSet {
  readonly #members = new TextMap<true>();

  get size(): number {
    return this.#members.size;
  }

  has(key: string): boolean {
    return this.#members.has(key);
  }

  add(key: string): this {
    this.#members.set(key, true);
    return this;
  }

  delete(key: string): boolean {
    return this.#members.delete(key);
  }

  [Symbol.iterator](): Generator<string> {
    return this.#members.keys();
  }
}
