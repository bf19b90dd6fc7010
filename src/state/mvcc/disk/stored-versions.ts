import { pagesOf, ReadExpired, type Table, type TableDamage } from '../../../runtime/table.js';
import { shortValueBytes } from '../chunk.js';
import { isErasedBy, type Erasure } from '../erasure.js';
import { endsVersion, type LeaseId, type Version } from '../version.js';
import type { KeyCounts } from './key-counts.js';
import { indexPrefix, KeyIndex, type IndexRow } from './key-index.js';
import { addressOf, after, leasePrefix, sections, type Place } from './layout.js';
import type { PendingDeletion } from './pending-deletions.js';
import { linksIn, longValueBytesIn, StoredVersion, type VersionSource } from './record.js';
import type { RunningRead } from './running-read.js';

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
export class StoredVersions implements VersionSource {
  readonly index = new KeyIndex(this);
  readonly runningReads = new Set<RunningRead>();
  /** What was superseded before this revision may be deleted. */
  floor: number;
  /** Counts the commits that have replaced keys without history or continued a revision, which no earlier reader survives. */
  adoptions = 0;
  /** The first revision that the store or a watcher needs now. */
  neededRevision: () => number = () => this.floor;
  #held = Infinity;
  #heldBefore = Infinity;
  /** The lowest revisions at which the readers of this and of the last period were frozen. */
  #horizons = { now: Infinity, before: Infinity };
  /** The erasures whose records may be missing, as long as a reader can have a version that links to them. */
  #purged: readonly Erasure[] = [];
  #purgedRevision = 0;
  /** The size of the compacted history whose records are not deleted yet, by the revision before which it ends. */
  readonly #unsweptBytes = new Map<number, number>();
  /** A transaction looks up its key several times. */
  #last: { readonly key: string; readonly version: StoredVersion | undefined } | undefined;

  constructor(
    public table: Table,
    public progress: FileProgress,
    historyRevision: number,
    /** Of the revision in `progress`. Undefined until the first commit under state version 12. */
    public counts?: KeyCounts,
    public deletions: readonly PendingDeletion[] = [],
  ) {
    this.floor = Math.min(historyRevision, deletions[0]?.record.revision ?? Infinity);
  }

  /**
   * Keeps the history from a revision on until the second call of `expireHolds`. Returns false if it is too late.
   * @param horizon also keeps what was erased after this revision
   */
  hold(revision: number, horizon = Infinity): boolean {
    if (revision < this.floor || horizon < this.#purgedRevision) return false;
    if (revision < this.#held) this.#held = revision;
    if (horizon < this.#horizons.now) this.#horizons.now = horizon;
    return true;
  }

  holdPresent(): number {
    const revision = Math.max(this.floor, this.neededRevision());
    this.hold(revision);
    return revision;
  }

  /** Takes a view of which only the counters will be used. */
  withoutHolds<View>(take: () => View): View {
    const [held, horizon] = [this.#held, this.#horizons.now];
    const view = take();
    [this.#held, this.#horizons.now] = [held, horizon];
    return view;
  }

  expireHolds(): void {
    // A version holds its value from the time of its lookup.
    this.#last = undefined;
    [this.#heldBefore, this.#held] = [this.#held, Infinity];
    this.#horizons = { now: Infinity, before: this.#horizons.now };
    for (const read of this.runningReads) read.age();
  }

  /** Ends all holds at once, except those of the running reads. */
  expireFinishedReads(): void {
    this.#last = undefined;
    this.#held = Infinity;
    this.#heldBefore = Infinity;
    this.#horizons = { now: Infinity, before: Infinity };
    for (const read of this.runningReads) read.hold();
  }

  /** The erasures through this revision are in the file, and no reader needs their versions. */
  get unreadThrough(): number {
    return Math.min(this.progress.revision, this.#horizons.now, this.#horizons.before);
  }

  /** Must precede the commit that deletes records of these erasures. */
  beginPurge(erasures: readonly Erasure[]): void {
    const added = erasures.filter((one) => !this.#purged.some(({ revision }) => revision === one.revision));
    this.#purged = [...this.#purged.filter(({ revision }) => revision >= this.floor), ...added];
    this.#purgedRevision = Math.max(this.#purgedRevision, erasures.at(-1)?.revision ?? 0);
  }

  /** How far the floor can rise now. */
  get unneededBelow(): number {
    return Math.max(this.floor, Math.min(this.neededRevision(), this.#held, this.#heldBefore));
  }

  /** Whether a commit would delete compacted records. */
  get hasGarbage(): boolean {
    return this.progress.swept.modRevision < Math.min(this.unneededBelow, this.progress.revision + 1);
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
  advance(
    progress: FileProgress,
    counts: KeyCounts | undefined,
    deletions: readonly PendingDeletion[],
  ): void {
    this.progress = progress;
    this.counts = counts;
    this.deletions = deletions;
    this.#last = undefined;
    this.index.advance();
    for (const revision of this.#unsweptBytes.keys())
      if (revision <= progress.swept.modRevision) this.#unsweptBytes.delete(revision);
  }

  addressOf({ modRevision, number }: Place): string {
    return addressOf(modRevision < this.progress.baseRevision ? 0 : modRevision, number);
  }

  /** Can return a tombstone. */
  newest(key: string): Version | undefined {
    if (key !== this.#last?.key) {
      const entry = this.index.get(key);
      this.#last = { key, version: entry && this.of(entry) };
    }
    return this.#last.version;
  }

  /** Returns undefined for a tombstone that is below the floor, or purged. */
  of(entry: IndexRow): StoredVersion | undefined {
    if (entry instanceof StoredVersion) return entry;
    return entry.isDeleted && entry.modRevision < this.floor
      ? undefined
      : this.#unlessPurged(entry, entry.key);
  }

  at(place: Place): StoredVersion {
    return StoredVersion.ofRecord(this.recordAt(place), this, place.number);
  }

  /** Returns a function that reads the key of a version again, as long as its record exists. It does not hold the key. */
  keyReader(version: Version): (() => string | undefined) | undefined {
    if (!(version instanceof StoredVersion)) return undefined;
    const place = { modRevision: version.modRevision, number: version.number };
    return () => this.#ifPresent(place)?.key;
  }

  /** Whether the record of a version may be missing, because it was erased. */
  isPurged(version: Pick<Version, 'key' | 'modRevision'>): boolean {
    return isErasedBy(this.#purged, version);
  }

  #unlessPurged(place: Place, key: string): StoredVersion | undefined {
    return this.isPurged({ key, modRevision: place.modRevision }) ? this.#ifPresent(place) : this.at(place);
  }

  #ifPresent(place: Place): StoredVersion | undefined {
    const record = this.table.get(sections.records + this.addressOf(place));
    return record && StoredVersion.ofRecord(record, this, place.number);
  }

  /** The result is valid until the next read. */
  recordAt(place: Place): Buffer {
    const record = this.table.get(sections.records + this.addressOf(place));
    if (record === undefined) throw this.#missing('record', place);
    return record;
  }

  /** The preceding version of the same key, or an earlier one that is still above `revision`. */
  before(version: Version, revision = Infinity): StoredVersion | undefined {
    const { key, modRevision, index } = version;
    if (modRevision < this.floor) return undefined;
    const { previous, shortcut } =
      version instanceof StoredVersion
        ? (version.links ?? linksIn(this.recordAt(version)))
        : linksIn(this.recordAt({ modRevision, number: index }));
    if (shortcut !== undefined && shortcut.modRevision > revision) return this.#unlessPurged(shortcut, key);
    if (previous === undefined) return undefined;
    if (endsVersion(version)) return this.#unlessPurged(previous, key);
    // The tombstone before a key that has returned is purged without a trace.
    return previous.modRevision < this.floor ? undefined : this.#ifPresent(previous);
  }

  /** The changes from a place through a revision, in order. */
  *changes(from: Place, through: number): Generator<StoredVersion> {
    // The addresses of revision 0 belong to the numbered versions.
    const first = addressOf(Math.max(1, from.modRevision), from.number);
    const end = addressOf(through + 1);
    const decode = (_name: string, record: Buffer): StoredVersion => StoredVersion.ofRecord(record, this);
    for (const page of pagesOf(this, sections.records + first, sections.records + end, decode)) yield* page;
  }

  /**
   * @param id undefined for all leases
   * @param throughRevision for one lease, leaves out the keys of later versions
   */
  *leasedKeys(id: LeaseId | undefined, throughRevision?: number): Generator<string> {
    const prefix = id === undefined ? sections.leases : leasePrefix(id);
    const end = throughRevision === undefined ? after(prefix) : prefix + addressOf(throughRevision + 1);
    for (const page of pagesOf(this, prefix, end, (_name, key) => key.toString('latin1'))) yield* page;
  }

  heldRecord(version: StoredVersion, heldRevision: number): Buffer {
    this.hold(heldRevision);
    const record = this.table.get(sections.records + this.addressOf(version));
    if (record !== undefined) return record;
    // The commit that deletes a record also replaces the row of the index that names it.
    const newest = this.index.get(version.key);
    const isNewest = newest?.modRevision === version.modRevision && newest.number === version.number;
    throw isNewest ? this.#missing('record', version) : new ReadExpired();
  }

  longRow(place: Place, bytes: number): Buffer {
    const row = this.table.get(sections.values + this.addressOf(place));
    if (row?.length !== bytes) throw this.#missing('value', place);
    return row;
  }

  /** Loads the pages that `newest` will need, and those of its value, on another thread. */
  async prefetch(key: string, needsValue: boolean): Promise<void> {
    await this.table.prefetch(indexPrefix(key));
    if (!needsValue && this.counts?.isSummarized === true) return;
    const entry = this.index.seemsToHave(key) ? this.index.get(key) : undefined;
    if (entry === undefined) return;
    const address = this.addressOf(entry);
    await Promise.all([
      this.table.prefetch(sections.records + address),
      needsValue && this.table.prefetch(sections.values + address),
    ]);
  }

  /** Loads records on another thread, and their long values as far as the limit reaches. */
  async readAhead(places: readonly Place[], limitBytes: number): Promise<void> {
    const addresses = places.map((place) => this.addressOf(place));
    await this.table.readAhead(addresses.map((address) => sections.records + address));
    const values: string[] = [];
    let restBytes = limitBytes;
    for (const place of places) {
      const bytes = restBytes > 0 ? this.#longValueBytes(place) : 0;
      if (bytes > 0) values.push(sections.values + this.addressOf(place));
      restBytes -= bytes;
    }
    if (values.length > 0) await this.table.readAhead(values);
  }

  /** As `readAhead`, for those of some versions that are stored, and only while the file is outside the page cache. */
  async loadValues(versions: readonly Version[], limitBytes: number): Promise<void> {
    if (!this.table.isCold) return;
    const places = versions.filter((version) => version instanceof StoredVersion);
    // The read that follows reports any failure.
    if (places.length > 0) await this.readAhead(places, limitBytes).catch(() => undefined);
  }

  #longValueBytes(place: Place): number {
    if (place instanceof StoredVersion) return place.valueBytes > shortValueBytes ? place.valueBytes : 0;
    const record = this.table.get(sections.records + this.addressOf(place));
    return record === undefined ? 0 : longValueBytesIn(record);
  }

  #missing(part: 'record' | 'value', { modRevision }: Place): TableDamage {
    return this.table.damaged(`a ${part} of revision ${modRevision} is missing`);
  }
}
