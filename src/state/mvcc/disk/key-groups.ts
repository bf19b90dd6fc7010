/**
 * Long keys with the same start form a group, whose rows the index has in the order of their hashes; see key-index.ts. A small group is
 * sorted whenever it is read. A large one does not fit into memory, so its first readers build a tree of its rows, in steps.
 *
 * A tree must have exactly the rows that the table shows. A commit can fail, and becomes visible at an unknown time, so its changes wait
 * here until a reader finds one of them in the table.
 */

import { copyOf } from '../../../runtime/bytes.js';
import { pagesOf, type Table, type TableBatch } from '../../../runtime/table.js';
import { compareKeys } from '../key-range.js';
import { CritBitTree } from './crit-bit-tree.js';

/** Sorts after the id of any row, which is the part of its name after the prefix of its group. */
export const highest = '\xff';

/** A group is small unless it exceeds both limits. */
const smallGroup = { rows: 2, keyBytes: 256 * 1024 } as const;
const rowsPerScan = 16;
/** Reading this much counts as one step, like the work for a short key. */
const bytesPerStep = 2048;

interface Keyed {
  readonly key: string;
}

interface Source {
  readonly table: Table;
}

type Decode<Row> = (name: string, value: Buffer) => Row;

/** The ids of the rows that one batch changes in one group. */
interface RowChanges {
  readonly added: Set<string>;
  readonly removed: Set<string>;
}

class LargeGroup<Row extends Keyed> {
  readonly tree = new CritBitTree((id) => this.read(id).key);
  commitCount = 0;
  /** The rows that commits have added, and the tree may lack. */
  readonly #unsorted = new Set<string>();
  /** Undefined once the first pass over the group has ended. */
  #nextName: string | undefined;
  #readBytes = 0;

  constructor(
    private readonly source: Source,
    private readonly decode: Decode<Row>,
    private readonly prefix: string,
  ) {
    this.#nextName = `${prefix}\0`;
  }

  get isSorted(): boolean {
    return this.#nextName === undefined && this.#unsorted.size === 0;
  }

  read(id: string): Row {
    const { table } = this.source;
    const value = table.get(this.prefix + id);
    if (value === undefined) throw table.damaged('a long key is missing from its index');
    this.#readBytes += this.prefix.length + value.length;
    return this.decode(this.prefix + id, value);
  }

  /** Adds some rows to the tree, and returns the bytes that it has read for that. */
  sortSome(): number {
    this.#readBytes = 0;
    const [id] = this.#unsorted;
    if (id !== undefined) {
      this.tree.add(id, this.read(id).key);
      this.#unsorted.delete(id);
    } else if (this.#nextName !== undefined) this.#nextName = this.#addPage(this.#nextName);
    return this.#readBytes;
  }

  apply({ added, removed }: RowChanges): void {
    this.commitCount += 1;
    this.tree.remove(removed);
    for (const id of removed) this.#unsorted.delete(id);
    for (const id of added) this.#unsorted.add(id);
  }

  #addPage(from: string): string | undefined {
    const { source, prefix } = this;
    const keys = new Map<string, string>();
    const next = source.table.scan(from, prefix + highest, rowsPerScan, (name, value) => {
      keys.set(copyOf(name.slice(prefix.length)), this.decode(name, value).key);
      this.#readBytes += name.length + value.length;
    });
    for (const [id, key] of keys) this.tree.add(id, key);
    return next;
  }
}

/** Reads groups in the order of their keys. A group is named by the prefix of its rows. */
export class KeyGroups<Row extends Keyed> {
  readonly #large = new Map<string, LargeGroup<Row>>();
  /** The changes of the last batch, until the table shows them. */
  readonly #pending = new Map<string, RowChanges>();
  readonly #knownBatches = new WeakSet<TableBatch>();

  constructor(
    private readonly source: Source,
    private readonly decode: Decode<Row>,
  ) {}

  /** The rows of a group from a key on, which can be read across commits. Undefined stands for a step of sorting. */
  *rows(prefix: string, first: string): Generator<Row | undefined> {
    for (let next: string | undefined = first; next !== undefined;) {
      this.followTable();
      const group = this.#large.get(prefix);
      if (group === undefined) {
        const rows = this.#readIfSmall(prefix, next);
        if (rows !== undefined) return yield* rows;
        this.#large.set(copyOf(prefix), new LargeGroup(this.source, this.decode, copyOf(prefix)));
      } else if (group.isSorted) next = yield* this.#untilCommit(group, next);
      else for (let bytes = group.sortSome(); bytes > 0; bytes -= bytesPerStep) yield undefined;
    }
  }

  /** Records that a batch adds a row that the table lacks, or removes one that it has. Earlier batches must have ended. */
  record(batch: TableBatch, change: keyof RowChanges, prefix: string, id: string): void {
    if (!this.#knownBatches.has(batch)) {
      this.#knownBatches.add(batch);
      this.followTable(true);
      this.#pending.clear();
    }
    const changes = this.#pending.get(prefix) ?? { added: new Set(), removed: new Set() };
    this.#pending.set(prefix, changes);
    changes[change].add(copyOf(id));
  }

  /**
   * Updates the trees if the last batch has become visible.
   * @param isVerified false saves reading long rows. Damage can then hide the batch, so a verified call must follow each commit
   */
  followTable(isVerified = false): void {
    if (!this.#isPendingVisible(isVerified)) return;
    for (const [prefix, changes] of this.#pending) {
      const group = this.#large.get(prefix);
      group?.apply(changes);
      if (group?.tree.isEmpty === true) this.#large.delete(prefix);
    }
    this.#pending.clear();
  }

  /** A commit is atomic, so it is enough to look for one of its rows. */
  #isPendingVisible(isVerified: boolean): boolean {
    const { table } = this.source;
    const has = (name: string): boolean =>
      isVerified ? table.get(name) !== undefined : table.seemsToHave(name);
    for (const [prefix, { added, removed }] of this.#pending) {
      for (const id of added) return has(prefix + id);
      for (const id of removed) return !has(prefix + id) && table.get(prefix + id) === undefined;
    }
    return false;
  }

  #readIfSmall(prefix: string, first: string): Row[] | undefined {
    const rows: Row[] = [];
    let keyBytes = 0;
    for (const page of pagesOf(this.source, `${prefix}\0`, prefix + highest, this.decode)) {
      rows.push(...page);
      for (const { key } of page) keyBytes += key.length;
      if (rows.length > smallGroup.rows && keyBytes > smallGroup.keyBytes) return undefined;
    }
    return rows.filter(({ key }) => key >= first).sort((one, other) => compareKeys(one.key, other.key));
  }

  /** Returns the key at which to continue if a commit has changed the group. */
  *#untilCommit(group: LargeGroup<Row>, first: string): Generator<Row, string | undefined> {
    const { commitCount } = group;
    for (const id of group.tree.idsFrom(first)) {
      const row = group.read(id);
      yield row;
      this.followTable();
      if (group.commitCount !== commitCount) return `${row.key}\0`;
    }
    return undefined;
  }
}
