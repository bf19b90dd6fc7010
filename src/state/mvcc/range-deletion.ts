/**
 * A deletion of many stored keys keeps no tombstones in memory. It is a rule instead: the keys of its range that are older than its
 * revision are deleted. Readers apply the rule to the newest version of each key, until commits have written the tombstones. What they
 * read is the same as after a deletion of each key, so replicas need not agree on which deletions are deferred.
 */

import { countBefore } from '../../runtime/binary-search.js';
import { ReadExpired } from '../../runtime/table.js';
import type { Steps } from '../../runtime/time-slices.js';
import { contains, type KeyRange } from './key-range.js';
import { isTombstone, noBytes, tombstoneOf, type LeaseId, type Version } from './version.js';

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
  lease === undefined || version.lease === lease;

/** The store, whose state file keeps the deleted versions as long as a reader can need their tombstones. */
interface PresentStore {
  readonly stored: { readonly floor: number } | undefined;
  readonly reader: {
    liveSteps(range: KeyRange, at: { revision: number; horizon: number }): Steps<Version>;
  };
}

export class RangeDeletion {
  /** Most readers go through the keys in order. */
  #lastPage: { readonly position: number; readonly versions: readonly Version[] } | undefined;

  constructor(
    readonly record: Deletion,
    private readonly store: PresentStore,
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
    if (index >= keyCount) return;
    let position = countBefore(pages, ({ firstIndex }) => firstIndex <= index) - 1;
    for (let page = pages[position]; page !== undefined; page = pages[(position += 1)]) {
      let next = page.firstIndex;
      for (const version of this.#versionsOf(position)) {
        if (next >= index) yield new DeferredTombstone(this, version, next);
        next += 1;
      }
    }
  }

  /** @throws ReadExpired */
  indexOf(key: string): number {
    const { pages } = this.record;
    const position = countBefore(pages, ({ firstKey }) => firstKey <= key) - 1;
    const offset = countBefore(this.#versionsOf(position), (version) => version.key < key);
    return (pages[position]?.firstIndex ?? 0) + offset;
  }

  #versionsOf(position: number): readonly Version[] {
    const { record, store } = this;
    if ((store.stored?.floor ?? 0) > record.revision) throw new ReadExpired();
    if (this.#lastPage?.position === position) return this.#lastPage.versions;
    const { firstKey = '', firstIndex = 0 } = record.pages[position] ?? {};
    const count = (record.pages[position + 1]?.firstIndex ?? record.keyCount) - firstIndex;
    const before = { revision: record.revision - 1, horizon: record.revision - 1 };
    const versions: Version[] = [];
    for (const version of store.reader.liveSteps({ key: firstKey, end: record.range.end }, before)) {
      if (version === undefined || !isSelected(record, version) || versions.push(version) < count) continue;
      this.#lastPage = { position, versions };
      return versions;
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
