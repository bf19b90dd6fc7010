/**
 * A deletion of many stored keys keeps no tombstones in memory. It is a rule instead: the keys of its range that are older than its
 * revision are deleted. Readers apply the rule to the newest version of each key, until commits have written the tombstones. What they
 * read is the same as after a deletion of each key, so replicas need not agree on which deletions are deferred.
 */

import { countBefore } from '../../runtime/binary-search.js';
import { ReadExpired } from '../../runtime/table.js';
import type { Steps } from '../../runtime/time-slices.js';
import { contains, type KeyRange } from './key-range.js';
import { hasLease, isTombstone, noBytes, tombstoneOf, type LeaseId, type Version } from './version.js';

export interface DeletedKeys {
  readonly range: KeyRange;
  /** If set, the other keys of the range stay. */
  readonly lease: LeaseId | undefined;
}

/** A tombstone has an index, which is part of its hash. It is found by counting from the start of its page. */
export interface DeletedPage {
  readonly firstKey: string;
  readonly firstIndex: number;
}

/** The only changes of one revision. */
export interface Deletion extends DeletedKeys {
  readonly revision: number;
  readonly keyCount: number;
  readonly pages: readonly DeletedPage[];
}

export const isSelected = ({ lease }: DeletedKeys, version: Version): boolean =>
  lease === undefined || hasLease(version, lease);

/** The backend, whose state file keeps the deleted versions as long as a reader can need their tombstones. */
interface PresentBackend {
  readonly reader: {
    readonly stored:
      | { readonly floor: number; keyReader(version: Version): RunEnd['readKey'] | undefined }
      | undefined;
    liveSteps(range: KeyRange, at: { revision: number; horizon: number }): Steps<Version>;
  };
}

/** Consecutive versions that a deletion has ended: a page, or a part of it if its keys are long. */
interface Run {
  readonly page: number;
  readonly firstIndex: number;
  readonly endIndex: number;
  readonly firstKey: string;
  readonly lastKey: string;
  readonly versions: readonly Version[];
}

/** Where a run has ended within its page. Readers that take turns would otherwise each begin at the start of the page. */
interface RunEnd {
  readonly endIndex: number;
  readonly readKey: () => string | undefined;
}

/** A run ends with the key that reaches this size. */
const runKeyBytes = 256 * 1024;

export class RangeDeletion {
  /** Most readers go through the keys in order. */
  #lastRun: Run | undefined;
  /** By page, and in order. */
  readonly #runEnds = new Map<number, RunEnd[]>();

  constructor(
    readonly record: Deletion,
    private readonly backend: PresentBackend,
  ) {}

  /** @param newest of its key, apart from deferred deletions */
  ends(newest: Version): boolean {
    const { record } = this;
    return (
      newest.modRevision < record.revision &&
      !isTombstone(newest) &&
      contains(record.range, newest.key) &&
      isSelected(record, newest)
    );
  }

  /** The tombstones from an index on. @throws ReadExpired */
  *tombstones(index: number): Generator<DeferredTombstone> {
    const { pages, keyCount } = this.record;
    let run = this.#lastRun;
    for (let next = index; next < keyCount;) {
      const wanted = next;
      const page = countBefore(pages, ({ firstIndex }) => firstIndex <= wanted) - 1;
      if (run?.page !== page || run.firstIndex > next || run.endIndex < next)
        run = this.#seek(page, ({ endIndex }) => endIndex <= wanted);
      while (run.endIndex <= next) run = this.#read(page, run);
      this.#checkKept();
      for (const version of run.versions.slice(next - run.firstIndex))
        yield new DeferredTombstone(this, version, next++);
    }
  }

  /** @throws ReadExpired */
  indexOf(key: string): number {
    this.#checkKept();
    const page = countBefore(this.record.pages, ({ firstKey }) => firstKey <= key) - 1;
    let run = this.#lastRun;
    if (run?.page !== page || run.firstKey > key || run.lastKey < key)
      run = this.#seek(page, ({ readKey }) => (readKey() ?? key) < key);
    while (run.lastKey < key) run = this.#read(page, run);
    return run.firstIndex + countBefore(run.versions, (version) => version.key < key);
  }

  #checkKept(): void {
    if ((this.backend.reader.stored?.floor ?? 0) > this.record.revision) throw new ReadExpired();
  }

  /** Reads the run after the last known end that lies before a tombstone. */
  #seek(page: number, isBefore: (end: RunEnd) => boolean): Run {
    const ends = this.#runEnds.get(page) ?? [];
    const end = ends[countBefore(ends, isBefore) - 1];
    const lastKey = end?.readKey();
    return this.#read(page, end && lastKey !== undefined ? { endIndex: end.endIndex, lastKey } : undefined);
  }

  #recordEnd(page: number, endIndex: number, last: Version): void {
    const ends = this.#runEnds.get(page) ?? [];
    const position = countBefore(ends, (end) => end.endIndex < endIndex);
    const readKey = this.backend.reader.stored?.keyReader(last);
    if (readKey !== undefined && ends[position]?.endIndex !== endIndex)
      this.#runEnds.set(page, ends.toSpliced(position, 0, { endIndex, readKey }));
  }

  /** Reads the first run of a page, or the one after `previous`. */
  #read(page: number, previous?: Pick<Run, 'endIndex' | 'lastKey'>): Run {
    const { record, backend } = this;
    this.#checkKept();
    const { firstKey = '', firstIndex = 0 } =
      previous === undefined
        ? (record.pages[page] ?? {})
        : { firstKey: `${previous.lastKey}\0`, firstIndex: previous.endIndex };
    const pageEnd = record.pages[page + 1]?.firstIndex ?? record.keyCount;
    const before = { revision: record.revision - 1, horizon: record.revision - 1 };
    const versions: Version[] = [];
    let keyBytes = 0;
    for (const version of backend.reader.liveSteps({ key: firstKey, end: record.range.end }, before)) {
      if (version === undefined || !isSelected(record, version)) continue;
      const endIndex = firstIndex + versions.push(version);
      keyBytes += version.key.length;
      if (endIndex < pageEnd && keyBytes < runKeyBytes) continue;
      if (endIndex < pageEnd) this.#recordEnd(page, endIndex, version);
      this.#lastRun = { page, firstIndex, endIndex, firstKey, lastKey: version.key, versions };
      return this.#lastRun;
    }
    throw new Error(`keys that revision ${record.revision} has deleted are missing from the history`);
  }
}

/** Most readers only learn from it that a key is deleted, so its index and its hash are computed on demand. */
export class DeferredTombstone implements Version {
  readonly key: string;
  readonly modRevision: number;
  readonly value = noBytes.text;
  readonly valueFirst = noBytes.first;
  readonly valueSecond = noBytes.second;
  readonly createRevision = 0;
  readonly version = 0;
  readonly lease = undefined;
  #index: number | undefined;
  #hashed: Version | undefined;

  constructor(
    private readonly deletion: RangeDeletion,
    readonly ended: Version,
    index?: number,
  ) {
    this.key = ended.key;
    this.modRevision = deletion.record.revision;
    this.#index = index;
  }

  get index(): number {
    return (this.#index ??= this.deletion.indexOf(this.key));
  }

  get first(): number {
    return this.#complete().first;
  }

  get second(): number {
    return this.#complete().second;
  }

  #complete(): Version {
    return (this.#hashed ??= tombstoneOf(this.key, this.modRevision, this.index));
  }
}
