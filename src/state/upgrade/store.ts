import type sortedBTree from 'sorted-btree';
import { bulkLoad } from 'sorted-btree/extended/bulkLoad.js';
import { HashSum, type Hash64 } from '../../runtime/hash.js';
import type { BytesWrite } from '../codec/write-decoder.js';
import { chainHash } from '../texts/fnv.js';
import { appendText, emptyText, hashText, type HashedText } from '../../runtime/hashed-text.js';
import { valueLimitBytes } from '../limits.js';
import { compareKeys, emptyStore, type StoreCounters } from '../mvcc/store.js';
import type { GetOperation, Result, WriteOperation, WriteResult } from '../operation.js';
import type { EntryFragment, StoreSnapshot } from '../chunks/format.js';
import type { StateStore } from '../texts/text-store.js';
import { valueTooLarge } from '../texts/versioned-texts.js';
import { countersOfEntries, entryChunks, entryHash, hashWithKey, keyHash } from './entries.js';
import { operationOf } from './write-hash.js';

interface InitialEntries {
  readonly keys: string[];
  readonly values: HashedText[];
  /** Sum of the hashes of all entries. */
  readonly sum: Hash64;
}

/** Entries of a node in the B-tree. */
const nodeSize = 32;

/** The key/value pairs of state versions 1 to 3, sorted by the UTF-16 code units of the key. */
export class Store implements StateStore {
  /** The parts of a replica that run before the upgrade find no lease, history or state file in it. */
  readonly versions = emptyStore({ historyBytes: 0, chunkBytes: 0 });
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

  get counters(): StoreCounters {
    return countersOfEntries(this.size, this.#sum);
  }

  get({ key }: GetOperation): Result {
    const value = this.#entries.get(key);
    return { kind: 'get', value: value?.text ?? '', found: value !== undefined };
  }

  apply(write: BytesWrite): WriteResult {
    return this.write(operationOf(write));
  }

  /** Applies a write. An Append that would exceed the value limit is rejected and changes nothing. */
  write({ kind, key, value }: WriteOperation): WriteResult {
    const before = this.#entries.get(key);
    switch (kind) {
      case 'put':
        this.#set(key, before, hashText(value));
        return { kind: 'put' };
      case 'append':
        return this.#append(key, before, value);
      case 'put-hash': {
        const previousValue = before?.text ?? '';
        this.#set(key, before, hashText(chainHash(previousValue, value)));
        return { kind: 'put-hash', previousValue };
      }
    }
  }

  *texts(): Generator<readonly [key: string, value: string]> {
    for (const [key, { text }] of this.#entries.entries()) yield [key, text];
  }

  /** Takes constant time: the B-tree copies its nodes on write. */
  snapshot(): StoreSnapshot {
    const entries = this.#entries.clone();
    return { counters: this.counters, chunks: (limit) => entryChunks(entries.entries(), limit) };
  }

  #append(key: string, before: HashedText | undefined, suffix: string): WriteResult {
    const value = appendText(before ?? emptyText, suffix);
    if (value.bytes > valueLimitBytes) return valueTooLarge(value.bytes);
    this.#set(key, before, value);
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

  get counters(): StoreCounters {
    return countersOfEntries(this.#keys.length, this.#sum);
  }

  /** Keys must be added in ascending order. */
  add(entry: EntryFragment): void {
    this.#keys.push(entry.key.text);
    this.#values.push(entry.value);
    this.#sum.add(entryHash(entry));
  }

  finish(): Store {
    return new Store({ keys: this.#keys, values: this.#values, sum: this.#sum });
  }
}
