import { ReadExpired, rowsOf, type Table } from '../../../runtime/table.js';
import { endsVersion, type LeaseId, type Version } from '../version.js';
import { VersionCache } from './cache.js';
import { indexPrefix, KeyIndex, type IndexEntry } from './key-index.js';
import { addressOf, after, leasePrefix, sections, type Place } from './layout.js';
import { longValueBytesIn, StoredVersion, type LongValues } from './record.js';

/** What each commit records about the file itself. It differs between replicas. */
export interface FileProgress {
  /** The file has all changes through this revision. */
  readonly revision: number;
  /** Where the history began when the file was built. Earlier versions are numbered; see `Place`. */
  readonly baseRevision: number;
  readonly nextNumber: number;
  /** What the changes before this one have superseded is deleted. */
  readonly swept: Place;
}

/**
 * Reads the versions in a state file. Long reads hold no snapshot of the table, which would keep every page that is rewritten meanwhile.
 * They follow the links of a key back to their revision instead, and delay only the deletion of compacted records.
 */
export class StoredVersions implements LongValues {
  readonly index = new KeyIndex(this);
  readonly cache: VersionCache;
  /** What was superseded before this revision may be deleted. */
  floor: number;
  /** Counts the commits that have replaced keys without history, which no earlier reader survives. */
  adoptions = 0;
  /** The first revision that the store or a watcher needs now. */
  neededRevision: () => number = () => this.floor;
  #held = Infinity;
  #heldBefore = Infinity;
  /** The size of the compacted history whose records are not deleted yet, by the revision before which it ends. */
  readonly #unsweptBytes = new Map<number, number>();
  /** A transaction looks up its key several times. */
  #last: { readonly key: string; readonly version: StoredVersion | undefined } | undefined;

  constructor(
    public table: Table,
    public progress: FileProgress,
    historyRevision: number,
    cacheBytes: number,
  ) {
    this.floor = historyRevision;
    this.cache = new VersionCache(cacheBytes);
  }

  /** Keeps the history from a revision on until the second call of `expireHolds`. Returns false if it is too late. */
  hold(revision: number): boolean {
    if (revision < this.floor) return false;
    if (revision < this.#held) this.#held = revision;
    return true;
  }

  /** Takes a view of which only the counters will be used. */
  withoutHolds<View>(take: () => View): View {
    const held = this.#held;
    const view = take();
    this.#held = held;
    return view;
  }

  expireHolds(): void {
    // A version holds its long value from the time of its lookup.
    this.#last = undefined;
    [this.#heldBefore, this.#held] = [this.#held, Infinity];
  }

  /** How far the floor can rise now. */
  get unneededBelow(): number {
    return Math.max(this.floor, Math.min(this.neededRevision(), this.#held, this.#heldBefore));
  }

  /** Approximately what a defragmentation would free. Compacted records count at once, although later commits delete them. */
  get reclaimableBytes(): number {
    let bytes = this.table.unusedBytes ?? 0;
    for (const unswept of this.#unsweptBytes.values()) bytes += unswept;
    return Math.min(bytes, this.table.fileBytes);
  }

  /** To be called for history that the store has dropped. */
  countCompacted(endRevision: number, bytes: number): void {
    this.#unsweptBytes.set(endRevision, bytes + (this.#unsweptBytes.get(endRevision) ?? 0));
  }

  /** To be called after each commit. */
  advance(progress: FileProgress): void {
    this.progress = progress;
    for (const revision of this.#unsweptBytes.keys())
      if (revision <= progress.swept.modRevision) this.#unsweptBytes.delete(revision);
  }

  /** Must be called for each key of a commit, while its version in memory still hides the stored one. */
  forget(key: string): void {
    this.cache.delete(key);
    if (key === this.#last?.key) this.#last = undefined;
  }

  addressOf({ modRevision, number }: Place): string {
    return addressOf(modRevision < this.progress.baseRevision ? 0 : modRevision, number);
  }

  /** Can return a tombstone. @param needsValue the result is cached, with its value in memory */
  newest(key: string, needsValue: boolean): Version | undefined {
    const cached = this.cache.get(key);
    if (cached !== undefined) return cached;
    if (key !== this.#last?.key) {
      const entry = this.index.get(key);
      this.#last = { key, version: entry && this.of(entry) };
    }
    const stored = this.#last.version;
    if (stored === undefined || !needsValue) return stored;
    const version = stored.inMemory();
    this.cache.add(version);
    return version;
  }

  /** Returns undefined for a tombstone below the floor. */
  of(entry: IndexEntry): StoredVersion | undefined {
    return entry.isDeleted && entry.modRevision < this.floor ? undefined : this.at(entry);
  }

  at(place: Place): StoredVersion {
    const bytes = this.table.get(sections.records + this.addressOf(place));
    if (bytes === undefined) throw this.table.damaged(`a record of revision ${place.modRevision} is missing`);
    return new StoredVersion(bytes, this, place.number);
  }

  /** The preceding version of the same key, or an earlier one that is still above `revision`. */
  before(version: Version, revision = Infinity): StoredVersion | undefined {
    const { modRevision, index } = version;
    if (modRevision < this.floor) return undefined;
    const { previous, shortcut } =
      version instanceof StoredVersion ? version : this.at({ modRevision, number: index });
    if (shortcut !== undefined && shortcut.modRevision > revision) return this.at(shortcut);
    if (previous === undefined) return undefined;
    const isDroppedTombstone = !endsVersion(version) && previous.modRevision < this.floor;
    return isDroppedTombstone ? undefined : this.at(previous);
  }

  /** The changes from a place through a revision, in order. */
  *changes(from: Place, through: number): Generator<StoredVersion> {
    // The addresses of revision 0 belong to the numbered versions.
    const first = addressOf(Math.max(1, from.modRevision), from.number);
    for (const [, bytes] of rowsOf(this, sections.records + first, sections.records + addressOf(through + 1)))
      yield new StoredVersion(bytes, this);
  }

  /** @param id undefined for all leases */
  *leasedKeys(id: LeaseId | undefined): Generator<string> {
    const prefix = id === undefined ? sections.leases : leasePrefix(id);
    for (const [, key] of rowsOf(this, prefix, after(prefix))) yield key.toString('latin1');
  }

  longValue(place: Place): () => string {
    const revision = Math.max(this.floor, this.neededRevision());
    this.hold(revision);
    return () => {
      this.hold(revision);
      const bytes = this.table.get(sections.values + this.addressOf(place));
      if (bytes !== undefined) return bytes.toString('latin1');
      if (this.table.get(sections.records + this.addressOf(place)) === undefined) throw new ReadExpired();
      throw this.table.damaged(`a value of revision ${place.modRevision} is missing`);
    };
  }

  /** Loads the pages that `newest` will need, on another thread. */
  async prefetch(key: string, needsValue: boolean): Promise<void> {
    await this.table.prefetch(indexPrefix(key));
    const entry = this.index.seemsToHave(key) ? this.index.get(key) : undefined;
    if (entry === undefined) return;
    const address = this.addressOf(entry);
    await this.table.prefetch(sections.records + address);
    if (needsValue && this.#longValueBytes(address) > 0) await this.table.prefetch(sections.values + address);
  }

  /** Loads records on another thread, and their long values as far as the limit reaches. */
  async readAhead(places: readonly Place[], limitBytes: number): Promise<void> {
    const addresses = places.map((place) => this.addressOf(place));
    await this.table.readAhead(addresses.map((address) => sections.records + address));
    const values: string[] = [];
    let restBytes = limitBytes;
    for (const address of addresses) {
      const bytes = restBytes > 0 ? this.#longValueBytes(address) : 0;
      if (bytes > 0) values.push(sections.values + address);
      restBytes -= bytes;
    }
    if (values.length > 0) await this.table.readAhead(values);
  }

  #longValueBytes(address: string): number {
    const record = this.table.get(sections.records + address);
    return record === undefined ? 0 : longValueBytesIn(record);
  }
}
