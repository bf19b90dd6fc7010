/** The keys with which a seed fills the store. Each shape is too large for the heap, or for the queue of a connection. */
import type { Random } from '../../../src/runtime/random.js';
import { defaultRequestLimits, keyLimitBytes, valueLimitBytes } from '../../../src/state/limits.js';
import { shortValueBytes } from '../../../src/state/mvcc/chunk.js';
import { entryBytes } from '../../../src/state/quotas/quota.js';
import { chunkLimitBytes } from '../../../src/state/chunks/format.js';
import {
  around,
  deferredDeletionKeys,
  fillers,
  heapBytes,
  indexedKeyBytes,
  isOneIn,
  mebibyte,
  pick,
  times,
} from './draws.js';

export const dataPrefix = '/data/';
const shortKeyBytes = 24;
const indexDigits = 7;

interface Shape {
  readonly keyBytes: number;
  readonly valueBytes: number;
  /** As the quota counts them. */
  readonly totalBytes: number;
}

export const shapes = {
  'large-values': (random) => ({
    keyBytes: shortKeyBytes,
    valueBytes: around(random, [chunkLimitBytes, valueLimitBytes, valueLimitBytes]),
    totalBytes: heapBytes * random.between(1.3, 1.5),
  }),
  'medium-values': (random) => ({
    keyBytes: shortKeyBytes,
    valueBytes: around(random, [shortValueBytes, 4096, 16_384, 65_536]),
    totalBytes: mebibyte * random.between(150, 200),
  }),
  'small-keys': (random) => ({
    keyBytes: shortKeyBytes,
    valueBytes: random.below(16),
    totalBytes: mebibyte * random.between(185, 200),
  }),
  'long-keys': (random) => ({
    keyBytes: around(random, [indexedKeyBytes, keyLimitBytes, 65_536, chunkLimitBytes]),
    valueBytes: random.below(100),
    totalBytes: mebibyte * random.between(60, 160),
  }),
} satisfies Record<string, (random: Random) => Shape>;

/** The keys from `first` up to, but without, `end`. */
export interface Span {
  readonly first: number;
  readonly end: number;
}

/** Keys are numbered in their order, and divided evenly into one unit for each group. */
export class Data {
  readonly keyCount: number;
  readonly totalBytes: number;
  readonly value: string;
  readonly units: readonly string[];
  readonly leaseCount: number;
  readonly #keysPerUnit: number;
  readonly #keysPerLease: number;
  readonly #areLeasesInterleaved: boolean;
  readonly #padding: string;
  readonly #isPaddingFirst: boolean;

  constructor(
    random: Random,
    private readonly shape: Shape,
    scale: number,
    groups: number,
  ) {
    this.totalBytes = shape.totalBytes * scale;
    this.#keysPerUnit = Math.ceil(
      this.totalBytes / (shape.keyBytes + shape.valueBytes + entryBytes) / groups,
    );
    this.keyCount = this.#keysPerUnit * groups;
    this.value = ''.padEnd(shape.valueBytes, pick(random, fillers));
    this.units = times(groups, (unit) => `${dataPrefix}${unit}/`);
    this.#padding = ''.padEnd(shape.keyBytes - `${dataPrefix}0/`.length - indexDigits, pick(random, fillers));
    this.#isPaddingFirst = isOneIn(random, 3);
    this.#keysPerLease = this.drawPieceKeys(random);
    this.leaseCount = Math.ceil(this.keyCount / this.#keysPerLease);
    this.#areLeasesInterleaved = isOneIn(random, 3);
  }

  /** How many keys end together: about as many as are deleted at once, or a share of all. */
  drawPieceKeys(random: Random): number {
    return isOneIn(random, 3)
      ? Math.ceil(this.keyCount / pick(random, [1, 9, 17, 4000]))
      : around(random, [deferredDeletionKeys]);
  }

  key(index: number): string {
    const number = String(index).padStart(indexDigits, '0');
    const name = this.#isPaddingFirst ? this.#padding + number : number + this.#padding;
    return `${dataPrefix}${Math.floor(index / this.#keysPerUnit)}/${name}`;
  }

  /** Leases have the ids from 1 to `leaseCount`. */
  leaseOf(index: number): bigint {
    return BigInt(
      1 + (this.#areLeasesInterleaved ? index % this.leaseCount : Math.floor(index / this.#keysPerLease)),
    );
  }

  keysOf({ first, end }: Span): string[] {
    return times(end - first, (offset) => this.key(first + offset));
  }

  rangeOf({ first, end }: Span): [key: string, end: string] {
    return [this.key(first), `${this.key(end - 1)}\0`];
  }

  /** Divides all keys into spans, none of which crosses the end of a unit. */
  spans(spanKeys: number): Span[] {
    return this.units.flatMap((_, unit) =>
      times(Math.ceil(this.#keysPerUnit / spanKeys), (index) => {
        const first = unit * this.#keysPerUnit + index * spanKeys;
        return { first, end: Math.min(first + spanKeys, (unit + 1) * this.#keysPerUnit) };
      }),
    );
  }

  /** The largest spans whose puts fit into a transaction. */
  batches(valueBytes: number): Span[] {
    const putBytes = this.shape.keyBytes + valueBytes + 64;
    return this.spans(
      Math.min(defaultRequestLimits.operations, Math.floor(defaultRequestLimits.bytes / putBytes)),
    );
  }

  /** A quota that admits the data with its history, and in which the alarm can clear. */
  get quotaBytes(): number {
    return 1.15 * (this.totalBytes + this.keyCount * entryBytes);
  }

  describe(): string {
    const { keyBytes, valueBytes } = this.shape;
    return `${this.keyCount} keys of ${keyBytes} bytes that differ at their ${this.#isPaddingFirst ? 'end' : 'start'}, with values of ${valueBytes} bytes`;
  }
}
