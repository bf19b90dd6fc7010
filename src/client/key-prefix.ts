/** Translates between the keys of a namespace and those of the store. */
import { text } from './checks.js';
import {
  Entry,
  type Bytes,
  type Change,
  type Comparison,
  type Condition,
  type EntryFields,
  type Keys,
  type LeaseStatus,
  type Page,
  type Query,
  type Step,
  type Transaction,
  type TransactionResult,
  type WatchedChanges,
} from './store/requests.js';

type Named = Pick<Entry, 'key' | 'binaryKey'>;

/** As the end of a range, this key means that the range has no end. */
const openEnd = '\0';

/** Adds a prefix to the keys of requests, and removes it from those of responses. */
export class KeyPrefix {
  readonly #bytes: Buffer;

  constructor(readonly text: string) {
    this.#bytes = Buffer.from(text);
  }

  keys(keys: Keys): Keys {
    if (typeof keys === 'string') return this.#add(keys);
    const from = this.#add(keys.from ?? '');
    if ('prefix' in keys) {
      const to = keys.to ?? openEnd;
      return { prefix: this.#add(keys.prefix), from, to: to === openEnd ? to : this.#add(to) };
    }
    if (keys.to === '') return from;
    return keys.to === openEnd ? { prefix: this.text, from } : { from, to: this.#add(keys.to) };
  }

  query(query: Query): Query {
    const after = query.after === undefined ? undefined : this.#addToBytes(query.after);
    return { ...query, keys: this.keys(query.keys), after };
  }

  transaction(transaction: Transaction): Transaction {
    return {
      if: (transaction.if ?? []).map((condition) => this.#condition(condition)),
      then: transaction.then.map((step) => this.#step(step)),
      else: (transaction.else ?? []).map((step) => this.#step(step)),
    };
  }

  page(page: Page): Page {
    return { ...page, entries: page.entries.map((entry) => this.#entry(entry)) };
  }

  result(result: TransactionResult): TransactionResult {
    const results = result.results.map((step) =>
      typeof step === 'object' ? step.map((entry) => this.#entry(entry)) : step,
    );
    return { ...result, results };
  }

  changes({ changes, revision }: WatchedChanges): WatchedChanges {
    return { changes: changes.map((change) => this.#change(change)), revision };
  }

  /** Omits the keys of other namespaces. */
  lease(status: LeaseStatus): LeaseStatus {
    const { length } = this.#bytes;
    const keyBytes = status.keyBytes
      .filter((key) => this.#bytes.equals(key.subarray(0, length)))
      .map((key) => Buffer.from(key.subarray(length)));
    return { ...status, keys: keyBytes.map(String), keyBytes };
  }

  /** Callers without TypeScript can pass bytes, which a concatenation would turn into another key. */
  #add(key: string): string {
    text(key, 'a key in a namespace');
    return this.text + key;
  }

  #addToBytes(key: Bytes): Buffer {
    return Buffer.concat([this.#bytes, Buffer.from(key)]);
  }

  #condition(condition: Condition | Comparison): Condition | Comparison {
    const binaryKey = this.#addToBytes(condition.binaryKey ?? condition.key);
    // An entry is a valid condition, and spreading it would omit its `value`, which is a getter.
    return { ...condition, ...('value' in condition && { value: condition.value }), binaryKey };
  }

  #step(step: Step): Step {
    if ('put' in step) return { ...step, binaryKey: this.#addToBytes(step.binaryKey ?? step.put) };
    if (step.binaryKey) return { ...step, binaryKey: this.#addToBytes(step.binaryKey) };
    return 'delete' in step ? { delete: this.keys(step.delete) } : { get: this.keys(step.get) };
  }

  #remove({ key, binaryKey }: Named): Named {
    return {
      key: key.slice(this.text.length),
      ...(binaryKey && { binaryKey: binaryKey.subarray(this.#bytes.length) }),
    };
  }

  #entry(entry: EntryFields): Entry {
    return new Entry({ ...entry, ...this.#remove(entry) });
  }

  #change(change: Change): Change {
    const previous = change.previous && this.#entry(change.previous);
    return change.kind === 'put'
      ? { kind: 'put', entry: this.#entry(change.entry), previous }
      : { ...change, ...this.#remove(change), previous };
  }
}
