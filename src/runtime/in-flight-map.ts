/** Bounds the cost of moving: one entry moves for this many that are added. */
const additionsPerMove = 8;

/**
 * A map that lives long, with entries that are deleted soon. Once the table of a `Map` is in V8's old generation, all tables that
 * replace it are created there. The replaced ones keep deleted entries alive until a full collection, so the collector copies them.
 * This map moves its entries to a new, young table from time to time.
 *
 * Iterators return the oldest entry first. They stay valid after `delete`, but not after `set`.
 */
export class InFlightMap<Key, Value> {
  #entries = new Map<Key, Value>();
  #additions = 0;

  get size(): number {
    return this.#entries.size;
  }

  has(key: Key): boolean {
    return this.#entries.has(key);
  }

  get(key: Key): Value | undefined {
    return this.#entries.get(key);
  }

  set(key: Key, value: Value): void {
    this.#entries.set(key, value);
    this.#additions += 1;
    if (this.#additions <= additionsPerMove * this.#entries.size) return;
    this.#entries = new Map(this.#entries);
    this.#additions = 0;
  }

  /** Returns whether the key had an entry. */
  delete(key: Key): boolean {
    return this.#entries.delete(key);
  }

  keys(): Iterable<Key> {
    return this.#entries.keys();
  }

  values(): Iterable<Value> {
    return this.#entries.values();
  }

  [Symbol.iterator](): Iterator<[Key, Value]> {
    return this.#entries.entries();
  }
}
