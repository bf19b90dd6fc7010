import type sortedBTree from 'sorted-btree';
import { bulkLoad } from 'sorted-btree/extended/bulkLoad.js';
import { Hasher, HashSum, type Hash64 } from '../../runtime/hash.js';
import { chainHash } from '../fnv.js';
import { appendText, emptyText, hashText, type HashedText } from '../hashed-text.js';
import { valueLimitBytes } from '../limits.js';
import type { GetOperation, Result, WriteOperation, WriteResult } from '../operation.js';

/** The length separates the key from the value in the hash. */
const keyHash = (key: string): Hash64 => new Hasher().text(key).number(key.length);
const hashWithKey = (key: Hash64, value: HashedText): Hash64 =>
  new Hasher(key).hash64(value).number(value.bytes).finish();

/** An entry of a snapshot. */
export interface HashedEntry {
  readonly key: HashedText;
  readonly value: HashedText;
}

export const entryHash = ({ key, value }: HashedEntry): Hash64 =>
  hashWithKey(new Hasher(key).number(key.text.length), value);

/** An immutable view of all entries. */
export interface EntriesView {
  readonly size: number;
  readonly sum: Hash64;
  /** In key order. */
  entries(): Iterable<readonly [key: string, value: HashedText]>;
}

const compareKeys = (one: string, other: string): number => (one < other ? -1 : one > other ? 1 : 0);

interface InitialEntries {
  readonly keys: string[];
  readonly values: HashedText[];
  /** Sum of the hashes of all entries. */
  readonly sum: Hash64;
}

/** Entries of a node in the B-tree. */
const nodeSize = 32;

/** The key/value pairs of state versions 1 and 2, sorted by the UTF-16 code units of the key. */
export class Store {
  readonly #entries: sortedBTree.default<string, HashedText>;
  readonly #sum = new HashSum();

  /** @param initial entries in ascending order of their keys; default: none */
  constructor({ keys, values, sum }: InitialEntries = { keys: [], values: [], sum: new HashSum() }) {
    this.#entries = bulkLoad(keys, values, nodeSize, compareKeys);
    this.#sum.add(sum);
  }

  get size(): number {
    return this.#entries.size;
  }

  /** Sum of the hashes of all entries, updated at each write. */
  get sum(): Hash64 {
    return this.#sum;
  }

  get({ key }: GetOperation): Result {
    const value = this.#entries.get(key);
    return { kind: 'get', value: value?.text ?? '', found: value !== undefined };
  }

  /** Returns the empty text for a missing key. */
  valueOf(key: string): HashedText {
    return this.#entries.get(key) ?? emptyText;
  }

  /**
   * Applies a write. An Append that would exceed the value limit is rejected and changes nothing.
   * @param value of the operation, if the caller has hashed it already
   */
  write({ kind, key, value: text }: WriteOperation, value = hashText(text)): WriteResult {
    const before = this.#entries.get(key);
    switch (kind) {
      case 'put':
        this.#set(key, before, value);
        return { kind: 'put' };
      case 'append':
        return this.#append(key, before, value);
      case 'put-hash': {
        const previousValue = before?.text ?? '';
        this.#set(key, before, hashText(chainHash(previousValue, text)));
        return { kind: 'put-hash', previousValue };
      }
    }
  }

  /** All keys with their values. */
  *texts(): Generator<readonly [key: string, value: string]> {
    for (const [key, { text }] of this.#entries.entries()) yield [key, text];
  }

  /** Returns an immutable view in constant time: the B-tree copies its nodes on write. */
  view(): EntriesView {
    const entries = this.#entries.clone();
    const { first, second } = this.#sum;
    return { size: entries.size, sum: { first, second }, entries: () => entries.entries() };
  }

  #append(key: string, before: HashedText | undefined, suffix: HashedText): WriteResult {
    const value = before ?? emptyText;
    const bytes = value.bytes + suffix.bytes;
    if (bytes > valueLimitBytes) {
      return {
        kind: 'refused',
        refusal: 'value-limit',
        detail: `the value would grow to ${bytes} bytes; the limit is ${valueLimitBytes}`,
      };
    }
    this.#set(key, before, appendText(value, suffix.text, suffix.bytes));
    return { kind: 'append' };
  }

  #set(key: string, before: HashedText | undefined, value: HashedText): void {
    const hash = keyHash(key);
    if (before !== undefined) this.#sum.subtract(hashWithKey(hash, before));
    this.#sum.add(hashWithKey(hash, value));
    this.#entries.set(key, value);
  }
}

/** Collects the entries of a snapshot. Building the tree at the end takes a fifth of the time of insertions. */
export class StoreBuilder {
  readonly #keys: string[] = [];
  readonly #values: HashedText[] = [];
  readonly #sum = new HashSum();

  get size(): number {
    return this.#keys.length;
  }

  /** Sum of the hashes of all entries. */
  get sum(): Hash64 {
    return this.#sum;
  }

  /** Keys must be added in ascending order. */
  add(entry: HashedEntry): void {
    this.#keys.push(entry.key.text);
    this.#values.push(entry.value);
    this.#sum.add(entryHash(entry));
  }

  finish(): Store {
    return new Store({ keys: this.#keys, values: this.#values, sum: this.#sum });
  }
}
