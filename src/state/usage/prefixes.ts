import { copyOf } from '../../runtime/bytes.js';
import { HeavyKeys, type Amounts, type KeyAmounts } from './heavy-keys.js';

/** How keys are added up. */
export interface Grouping {
  readonly prefix: string;
  /** The number of path segments below the prefix; 0 for the default. */
  readonly depth: number;
}

/** The folder of a kind of resource. Custom resources and services have a further level. */
const kubernetesKind = /^\/registry\/(?:(?:[^/.]*\.[^/]*|services)\/)?[^/]+\//;
/** Bounds the memory of a row. */
const prefixLimitBytes = 256;

/** The folder for which a key counts. As in the rules for shards, empty segments are no level. */
export function folderOf(key: string, { prefix, depth }: Grouping): string {
  const kind = depth === 0 ? kubernetesKind.exec(key)?.[0] : undefined;
  let end = prefix.length;
  if (kind !== undefined && kind.length > end) end = kind.length;
  else
    for (let [level, start] = [0, end]; level < (depth || 1);) {
      const slash = key.indexOf('/', start);
      if (slash < 0) break;
      if (slash > start) level += 1;
      end = start = slash + 1;
    }
  return key.slice(0, Math.max(prefix.length, Math.min(end, prefixLimitBytes)));
}

const rowsLimit = 20_000;
/** The counters for the keys of a row take up to 3 KiB for each measure, so only the larger rows keep them. */
const countedRowsLimit = 2000;

/** A key with a larger share of its folder dominates it. */
export const dominantShare = 0.5;

interface Row<Field extends string> {
  readonly amounts: Amounts<Field>;
  /** One for each measure, or none. */
  heavyKeys: readonly HeavyKeys<Field>[];
}

/** Sums by name, in bounded memory. Beyond 20,000 names, the smaller half is forgotten, except in the total. */
export class Sums<Field extends string> {
  readonly total: Amounts<Field>;
  #rows = new Map<string, Row<Field>>();
  /** The rows that have counters for keys. */
  readonly #countedRows: Row<Field>[] = [];

  /** @param measures the weight of a row is the sum of its shares of the total by each of them */
  constructor(
    private readonly zero: Readonly<Amounts<Field>>,
    private readonly fields: readonly Field[],
    private readonly measures: readonly ((amounts: Amounts<Field>) => number)[],
  ) {
    this.total = { ...zero };
  }

  /** @param key to which the amounts belong, as a binary string */
  add(name: string, amounts: Readonly<Amounts<Field>>, key?: string): void {
    const row = this.#rowOf(name);
    for (const field of this.fields) {
      row.amounts[field] += amounts[field];
      this.total[field] += amounts[field];
    }
    if (key !== undefined) for (const heavy of this.#heavyKeysOf(row)) heavy.add(key, amounts);
  }

  /** Adds the rows and the total of other sums, whose rows can be incomplete. */
  merge(
    rows: Iterable<
      readonly [name: string, amounts: Readonly<Amounts<Field>>, leading?: KeyAmounts<Field> | undefined]
    >,
    total: Readonly<Amounts<Field>> = this.zero,
  ): void {
    const before = { ...this.total };
    for (const [name, amounts, leading] of rows) {
      this.add(name, amounts);
      if (leading)
        for (const heavy of this.#heavyKeysOf(this.#rowOf(name))) heavy.add(leading.key, leading.amounts);
    }
    for (const field of this.fields) this.total[field] = before[field] + total[field];
  }

  largest(count = rowsLimit): [name: string, row: Amounts<Field>][] {
    return this.#largestRows(count).map(([name, { amounts }]) => [name, amounts]);
  }

  /** Returns the key with the largest share of a row by any measure, if that exceeds `aboveShare`. */
  leadingKey(name: string, aboveShare = dominantShare): KeyAmounts<Field> | undefined {
    const row = this.#rows.get(name);
    return row?.heavyKeys
      .flatMap((heavy) => heavy.shares(row.amounts))
      .sort((one, other) => other.share - one.share)
      .find(({ share }) => share > aboveShare);
  }

  #rowOf(name: string): Row<Field> {
    const known = this.#rows.get(name);
    if (known !== undefined) return known;
    if (this.#rows.size === rowsLimit) this.#rows = new Map(this.#largestRows(rowsLimit / 2));
    const row = { amounts: { ...this.zero }, heavyKeys: [] };
    // A slice of a string keeps the whole string in memory, so the name is copied.
    this.#rows.set(copyOf(name), row);
    return row;
  }

  #heavyKeysOf(row: Row<Field>): readonly HeavyKeys<Field>[] {
    if (row.heavyKeys.length > 0) return row.heavyKeys;
    if (this.#countedRows.length === countedRowsLimit) {
      this.#countedRows.sort((one, other) => this.#weightOf(other) - this.#weightOf(one));
      for (const smaller of this.#countedRows.splice(countedRowsLimit / 2)) smaller.heavyKeys = [];
    }
    this.#countedRows.push(row);
    row.heavyKeys = this.measures.map((measure) => new HeavyKeys(this.fields, measure));
    return row.heavyKeys;
  }

  #weightOf({ amounts }: Row<Field>): number {
    return this.measures.reduce((sum, measure) => sum + measure(amounts) / (measure(this.total) || 1), 0);
  }

  #largestRows(count: number): [string, Row<Field>][] {
    return [...this.#rows]
      .sort(([, one], [, other]) => this.#weightOf(other) - this.#weightOf(one))
      .slice(0, count);
  }
}
