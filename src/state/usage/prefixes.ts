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

/** Sums by name, in bounded memory. Beyond 20,000 names, the smaller half is forgotten, except in the total. */
export class Sums<Field extends string> {
  readonly total: Record<Field, number>;
  #rows = new Map<string, Record<Field, number>>();

  constructor(
    private readonly zero: Readonly<Record<Field, number>>,
    private readonly fields: readonly Field[],
    private readonly weightOf: (row: Record<Field, number>, total: Record<Field, number>) => number,
  ) {
    this.total = { ...zero };
  }

  add(name: string, amounts: Readonly<Record<Field, number>>): void {
    let row = this.#rows.get(name);
    if (row === undefined) {
      if (this.#rows.size === rowsLimit) this.#rows = new Map(this.largest(rowsLimit / 2));
      row = { ...this.zero };
      // A slice of a string keeps the whole string in memory, so the name is copied.
      this.#rows.set(structuredClone(name), row);
    }
    for (const field of this.fields) {
      row[field] += amounts[field];
      this.total[field] += amounts[field];
    }
  }

  /** Adds the rows and the total of other sums, whose rows can be incomplete. */
  merge(
    rows: Iterable<readonly [string, Readonly<Record<Field, number>>]>,
    total: Readonly<Record<Field, number>> = this.zero,
  ): void {
    const before = { ...this.total };
    for (const [name, amounts] of rows) this.add(name, amounts);
    for (const field of this.fields) this.total[field] = before[field] + total[field];
  }

  largest(count = rowsLimit): [name: string, row: Record<Field, number>][] {
    const { total, weightOf } = this;
    return [...this.#rows]
      .sort(([, one], [, other]) => weightOf(other, total) - weightOf(one, total))
      .slice(0, count);
  }
}
