import type { Condition, Keys, Query, Step, Transaction } from '../../client/store/requests.js';
import type { Random } from '../../runtime/random.js';
import { itemAt } from '../linearizable/arrays.js';

export type StoreOperation =
  | { readonly kind: 'transaction'; readonly transaction: Transaction }
  | { readonly kind: 'query'; readonly query: Query };

export interface StoreWorkloadOptions {
  readonly random: Random;
  /** Prefix of every key. */
  readonly prefix: string;
  /** Unique among the clients of these keys. */
  readonly client: string;
}

/** Few enough for transactions to meet. */
const keyCount = 6;
/** How far back old revisions are read. */
const pastRevisions = 60;

/** Conditions are often those that a client derives from what it has read, so that many of them hold. */
interface Known {
  readonly revision: number;
  readonly value: string;
}

/**
 * Generates the requests of one client to the versioned store. Each written value is unique, so that a change shows which transaction
 * has made it.
 */
export class StoreWorkload {
  readonly #options: StoreWorkloadOptions;
  readonly #known = new Map<string, Known>();
  #written = 0;
  #revision = 1;

  constructor(options: StoreWorkloadOptions) {
    this.#options = options;
  }

  get allKeys(): Keys {
    return { prefix: this.#options.prefix };
  }

  /** The highest revision that the client has seen. */
  get revision(): number {
    return this.#revision;
  }

  /** Must be called with what the client learns. An undefined value means that the key is missing. */
  learn(key: string, revision: number, value: string | undefined): void {
    this.#revision = Math.max(this.#revision, revision);
    if (value === undefined) this.#known.delete(key);
    else this.#known.set(key, { revision, value });
  }

  /** Forgets everything, because another cluster has taken the place of the one before. */
  reset(): void {
    this.#known.clear();
    this.#revision = 1;
  }

  next(): StoreOperation {
    const { random } = this.#options;
    const draw = random.below(100);
    if (draw < 15) return { kind: 'transaction', transaction: { then: [this.#put(this.#key())] } };
    if (draw < 25) return { kind: 'transaction', transaction: { then: [{ delete: this.#range() }] } };
    if (draw < 75) return { kind: 'transaction', transaction: this.#conditional() };
    if (draw < 80) return { kind: 'transaction', transaction: { then: [{ get: this.#range() }] } };
    const query = { keys: this.#range(), limit: random.below(4), keysOnly: random.below(4) === 0 };
    const revision = random.below(2) === 0 ? undefined : this.pastRevision();
    return { kind: 'query', query: { ...query, revision } };
  }

  /** Draws a revision that the store has or had. */
  pastRevision(): number {
    return Math.max(1, this.#revision - this.#options.random.below(pastRevisions));
  }

  /** Changes several keys if one or two of them are as expected. */
  #conditional(): Transaction {
    const { random } = this.#options;
    const keys = [this.#key(), this.#key()];
    const conditions = keys.slice(random.below(2)).map((key) => this.#condition(key));
    return { if: conditions, then: this.#steps(keys), else: this.#steps(keys.slice(1)) };
  }

  /** A key is put once, and deleted only if it is not put, as the store demands. */
  #steps(keys: readonly string[]): Step[] {
    const { random } = this.#options;
    const deleted = keys.length > 1 && random.below(3) === 0 ? keys[0] : undefined;
    const put = new Set(keys.filter((key) => key !== deleted));
    return [
      ...(deleted === undefined ? [] : [{ delete: deleted }]),
      ...Array.from(put, (key) => this.#put(key)),
      ...(random.below(2) === 0 ? [{ get: this.#range() }] : []),
    ];
  }

  #condition(key: string): Condition {
    const known = this.#known.get(key);
    const draw = this.#options.random.below(3);
    if (known === undefined || draw === 0) return { key, exists: known !== undefined };
    return draw === 1 ? { key, revision: known.revision } : { key, value: known.value };
  }

  #put(key: string): Step {
    this.#written += 1;
    return { put: key, value: `${this.#options.client}.${this.#written}` };
  }

  #key(): string {
    return `${this.#options.prefix}${this.#options.random.below(keyCount)}`;
  }

  #range(): Keys {
    const { random } = this.#options;
    const ranges: readonly Keys[] = [
      this.#key(),
      this.#key(),
      { from: this.#key(), to: this.#key() },
      this.allKeys,
    ];
    return itemAt(ranges, random.below(ranges.length));
  }
}
