import { keyLimitBytes } from '../../state/limits.js';
import type { Operation } from '../../state/operation.js';
import type { Random } from '../../runtime/random.js';
import { itemAt } from '../linearizable/arrays.js';

export interface WorkloadOptions {
  readonly random: Random;
  /** Prefix of every key. */
  readonly prefix: string;
  /** From 1 to `keyCountLimit`. */
  readonly keyCount: number;
  /** Unique name among the clients on the same keys, without a closing parenthesis. */
  readonly client: string;
}

/** Operation kinds with their relative frequency. */
const kinds = [
  ...Array<'get'>(8).fill('get'),
  ...Array<'append'>(6).fill('append'),
  ...Array<'put'>(3).fill('put'),
  ...Array<'put-hash'>(3).fill('put-hash'),
] as const;

/** One key in eight is hot. Half of the calls go to hot keys. */
const keysPerHotKey = 8;

/**
 * Number of calls after which the set of hot keys moves on by one key. This bounds the number of operations on one
 * key, which keeps long runs checkable, and most keys must retain what was written while they were hot.
 */
const callsPerHotKey = 16;

/**
 * Number of Appends to a key before the client replaces its value. Bounds the length of values, except for lost
 * replacements.
 */
export const consecutiveAppendLimit = 8;

export const keyCountLimit = 10_000;

/** Maximum length of a prefix for which all keys are valid. */
export const prefixLimitBytes = keyLimitBytes - `k${keyCountLimit - 1}`.length;

/** @throws RangeError */
export function workloadKeys(prefix: string, keyCount: number): string[] {
  if (!Number.isSafeInteger(keyCount) || keyCount < 1 || keyCount > keyCountLimit) {
    throw new RangeError(`keyCount is ${keyCount}; it must be an integer from 1 to ${keyCountLimit}`);
  }
  return Array.from({ length: keyCount }, (_key, index) => `${prefix}k${index}`);
}

/**
 * Generates the operations of one client so that a checker detects errors. Written texts are unique and no text is a
 * prefix of another, so each answer identifies the writes it contains. Hot keys cause contention, cold keys test
 * durability, and values stay short.
 */
export class Workload {
  readonly #random: Random;
  readonly #client: string;
  readonly #keys: readonly string[];
  readonly #hotCount: number;
  /** Appends to each key since this client last replaced its value. */
  readonly #appends = new Map<string, number>();
  #called = 0;
  #written = 0;

  /** @throws RangeError if an option is invalid */
  constructor({ random, prefix, keyCount, client }: WorkloadOptions) {
    if (client.includes(')'))
      throw new RangeError(`the client name "${client}" must not contain a closing parenthesis`);
    this.#random = random;
    this.#client = client;
    this.#keys = workloadKeys(prefix, keyCount);
    this.#hotCount = Math.ceil(keyCount / keysPerHotKey);
  }

  /**
   * Returns the next operation.
   * @param uncertainKey key of the last call, if its outcome is unknown. The next operation then is a Get of that
   * key, until one is answered. It reveals whether the call took effect, and limits the number of writes with unknown
   * outcome, which make a history expensive to check.
   */
  next(uncertainKey?: string): Operation {
    if (uncertainKey !== undefined) return { kind: 'get', key: uncertainKey };
    const key = this.#key();
    const kind = itemAt(kinds, this.#random.below(kinds.length));
    this.#called += 1;
    if (kind === 'get') return { kind, key };
    this.#written += 1;
    return { kind: this.#bounded(kind, key), key, value: `(${this.#client}.${this.#written})` };
  }

  /** Replaces the value instead of appending once the limit is reached. */
  #bounded(kind: 'append' | 'put' | 'put-hash', key: string): 'append' | 'put' | 'put-hash' {
    const appends = this.#appends.get(key) ?? 0;
    if (kind === 'append' && appends < consecutiveAppendLimit) {
      this.#appends.set(key, appends + 1);
      return kind;
    }
    this.#appends.delete(key);
    return kind === 'append' ? 'put' : kind;
  }

  #key(): string {
    const isHot = this.#random.below(2) === 0;
    const index = isHot
      ? Math.floor(this.#called / callsPerHotKey) + this.#random.below(this.#hotCount)
      : this.#random.below(this.#keys.length);
    return itemAt(this.#keys, index % this.#keys.length);
  }
}
