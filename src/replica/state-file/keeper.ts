import { ReadExpired, rowsOf, TableBatch } from '../../runtime/table.js';
import { TimeSlices } from '../../runtime/time-slices.js';
import type { KeyValueStateMachine } from '../../state/machine.js';
import { TableBuilder } from '../../state/mvcc/disk/builder.js';
import { commitBytesPerChange, StoreCommit } from '../../state/mvcc/disk/commit.js';
import type { StoredVersions } from '../../state/mvcc/disk/stored-versions.js';
import { Leases } from '../../state/mvcc/leases.js';
import type { VersionedStore } from '../../state/mvcc/store.js';
import { entryBytes } from '../../state/quota.js';
import type { ViewSnapshot } from '../../state/snapshot/writer.js';
import type { StateFile } from '../../storage/state-files.js';
import { addRest, type StateFileOptions } from './incoming.js';

export interface KeeperOptions extends StateFileOptions {
  readonly state: KeyValueStateMachine;
}

/** Applying pauses when this many commits' worth of changes wait in memory. */
const congestionFactor = 4;
const leastCommitChanges = 16_384;
/** Each read looks at all deferred deletions. From half this number on, commits follow each other without a pause. */
const deletionsLimit = 16;

/**
 * How many commits' worth of changes may follow the start of a commit. The limit rises ever more slowly, because a full stop would last as
 * long as the commit. It stays below 2, because LMDB needs quadratic time for the pages of a commit, so each would be longer than the last.
 */
const allowedCommits = (elapsedMs: number): number => 0.5 + (1.5 * elapsedMs) / (elapsedMs + 2000);
/** The move from memory lasts as long as many commits, so writes would almost stop under that limit. */
const allowedCommitsInMove = (elapsedMs: number): number => 0.5 + elapsedMs / 4000;

const bytesOf = (store: VersionedStore): number =>
  store.liveBytes + store.historyBytes + store.deletedKeyBytes + entryBytes * store.keyCount;

/** A defragmentation in progress. It receives every commit, so the rows that it has copied stay current. */
interface Copy {
  readonly file: StateFile;
  nextKey: string | undefined;
  failure?: unknown;
}

/** Moves a large state to a state file, and commits its changes. */
export class StateKeeper {
  /** Size of what each commit rewrites. */
  restBytes = 0;
  #queue: Promise<unknown> = Promise.resolve();
  #afterSlot: (() => void) | undefined;
  #copy: Copy | undefined;
  #defragmented: Promise<void> | undefined;
  /** The start of the running commit, and what waited then. */
  #running: { readonly beganMs: number; readonly changeCount: number; readonly commits: number } | undefined;
  #isClosed = false;

  constructor(readonly options: KeeperOptions) {}

  /** Whether the state belongs in a state file instead of snapshots. */
  get isInCharge(): boolean {
    const { state, files, memoryBytes } = this.options;
    const store = state.versions;
    if (store === undefined || !state.version.hasLargeStores || !files.isSupported) return false;
    return store.stored !== undefined || bytesOf(store) > memoryBytes;
  }

  /** Whether the changes in memory call for a commit. */
  get isDue(): boolean {
    const stored = this.options.state.versions?.stored;
    return (
      this.isInCharge &&
      (stored === undefined ||
        this.#waitingCommits() >= 1 ||
        this.#waitingChanges() >= this.#commitChanges() ||
        2 * this.#deletionCount() >= deletionsLimit)
    );
  }

  /** Whether a commit would free space in the file. */
  get hasGarbage(): boolean {
    const stored = this.options.state.versions?.stored;
    return (
      stored !== undefined &&
      stored.progress.swept.modRevision < Math.min(stored.unneededBelow, stored.progress.revision + 1)
    );
  }

  /** Whether a commit would free space, write deferred tombstones, or convert a further part of the file to the form of the state version. */
  get needsUpkeep(): boolean {
    const { versions, version } = this.options.state;
    const stored = versions?.stored;
    return (
      this.hasGarbage ||
      this.#deletionCount() > 0 ||
      this.#hasErasures() ||
      (stored !== undefined && version.hasSummarizedKeys && stored.counts?.isSummarized !== true)
    );
  }

  /** Whether the changes in memory leave no room for a command that changes many keys. */
  get isMemoryFull(): boolean {
    const store = this.options.state.versions;
    if (store !== undefined && store.unstored === undefined)
      return bytesOf(store) > congestionFactor * this.#commitBytes() && this.isInCharge;
    // Sessions and leases make commits larger, but take the same memory, so they must not multiply the limit.
    const limitBytes = Math.max((congestionFactor * this.options.memoryBytes) / 2, this.#commitBytes());
    return (store?.unstored?.bytes ?? 0) > limitBytes || this.#deletionCount() >= deletionsLimit;
  }

  get isCongested(): boolean {
    const { state, clock } = this.options;
    const store = state.versions;
    // Until the move from memory begins, nothing else bounds the store.
    if (store?.unstored === undefined) return this.isMemoryFull;
    // One deletion can fill the memory. Other writes need not wait for its commit, which is long.
    if (this.isMemoryFull && this.#waitingCommits() - (this.#running?.commits ?? 0) > 1) return true;
    if (this.#running === undefined) return false;
    const { changeCount, beganMs } = this.#running;
    const isMoving = store.stored === undefined && this.#waitingCommits() <= congestionFactor;
    const allowed = isMoving ? allowedCommitsInMove : allowedCommits;
    return this.#waitingChanges() - changeCount > this.#commitChanges() * allowed(clock.now() - beganMs);
  }

  /** Runs work during which no commit begins. */
  exclusively<Value>(work: () => Promise<Value>): Promise<Value> {
    const result = this.#queue.then(work);
    this.#queue = result.catch(() => undefined);
    return result;
  }

  /** Makes the present state durable, if it is in charge. @throws NoSpaceError, StorageFailure, TableDamage */
  commit(): Promise<void> {
    const { state, files, clock } = this.options;
    return this.exclusively(() =>
      this.#betweenSlots(async () => {
        const store = state.versions;
        if (store === undefined || !this.isInCharge) return;
        this.#running = {
          beganMs: clock.now(),
          changeCount: this.#waitingChanges(),
          commits: this.#waitingCommits(),
        };
        try {
          await (store.stored === undefined ? this.#move(store) : this.#commit(store, store.stored));
        } finally {
          this.#running = undefined;
        }
        await files.removeOvertaken();
      }),
    );
  }

  /** Copies the rows into a new file, which has no unused pages. Commits and reads go on. @throws NoSpaceError */
  defragment(): Promise<void> {
    return (this.#defragmented ??= this.#defragment().finally(() => (this.#defragmented = undefined)));
  }

  /** Resolves when no write is in progress. */
  async close(): Promise<void> {
    this.#isClosed = true;
    this.#afterSlot?.();
    await Promise.allSettled([this.#queue, this.#defragmented]);
  }

  #commitBytes(): number {
    return Math.max(this.options.memoryBytes / 2, this.restBytes);
  }

  #waitingCommits(): number {
    return (this.options.state.versions?.unstored?.bytes ?? 0) / this.#commitBytes();
  }

  #deletionCount(): number {
    return this.options.state.versions?.deletions.length ?? 0;
  }

  /** Whether a commit would purge erased versions, or store them so that the next one can. */
  #hasErasures(): boolean {
    const { stored, erasures = [], purgeable = [] } = this.options.state.versions ?? {};
    return purgeable.length > 0 || (erasures.at(-1)?.revision ?? 0) > (stored?.progress.revision ?? Infinity);
  }

  #commitChanges(): number {
    return Math.max(leastCommitChanges, this.#commitBytes() / commitBytesPerChange);
  }

  #waitingChanges(): number {
    return this.options.state.versions?.unstored?.changeCount ?? 0;
  }

  /** A commit covers whole slots (R22). Under load, the end of one slot and the start of the next are in the same turn. */
  #betweenSlots(work: () => Promise<void> | void): Promise<void> {
    const run = async (): Promise<void> => {
      this.#afterSlot = undefined;
      if (this.#isClosed) throw new ReadExpired();
      await work();
    };
    if (this.options.state.isBetweenSlots || this.#isClosed) return run();
    const { changed } = this.options.state;
    return new Promise((resolve) => {
      const afterSlot = (): void => {
        changed.remove(afterSlot);
        resolve(run());
      };
      this.#afterSlot = afterSlot;
      changed.add(afterSlot);
    });
  }

  async #commit(store: VersionedStore, stored: StoredVersions): Promise<void> {
    const { state, files, clock } = this.options;
    const file = files.current;
    if (file?.table !== stored.table) throw new Error('the store does not read from the current state file');
    const upkeepLimit = Math.ceil(this.#commitBytes() / commitBytesPerChange);
    const commit = new StoreCommit(store, stored, upkeepLimit, state.version.hasSummarizedKeys);
    const snapshot = stored.withoutHolds(() => state.snapshot());
    this.restBytes = await addRest(commit.batch, file, snapshot, clock);
    const slices = new TimeSlices(clock);
    for (const bytes of commit.encode()) {
      const values = commit.takeEarlyValues(false);
      if (values !== undefined) await this.#commitValues(file, values);
      if (slices.isOver(bytes)) await slices.pause();
    }
    const lastValues = commit.takeEarlyValues(true);
    if (lastValues !== undefined) await this.#commitValues(file, lastValues);
    files.trace?.('state-commit-begun');
    await this.#commitMirrored(file, commit.batch);
    files.trace?.('state-committed');
    files.current = { ...file, through: snapshot.through ?? -1 };
    await this.#betweenSlots(() => commit.complete());
  }

  async #commitValues(file: StateFile, values: TableBatch): Promise<void> {
    if (this.#isClosed) throw new ReadExpired();
    await this.#commitMirrored(file, values);
  }

  /** A defragmentation gets the batch first, because the current file reuses its memory. */
  async #commitMirrored(file: StateFile, batch: TableBatch): Promise<void> {
    const copy = this.#copy;
    if (copy !== undefined)
      await copy.file.table.commit(batch).catch((error: unknown) => (copy.failure = error));
    try {
      await file.table.commit(batch);
    } catch (error) {
      // The next attempt can have other rows, so the two files would differ.
      if (copy !== undefined) copy.failure = error;
      throw error;
    }
  }

  async #move(store: VersionedStore): Promise<void> {
    const { state, files } = this.options;
    const snapshot = state.snapshot();
    store.trackUnstored(true);
    let file: StateFile | undefined;
    let stored: StoredVersions;
    try {
      file = await files.create();
      stored = await this.#build(file, snapshot);
    } catch (error) {
      store.trackUnstored(false);
      if (file !== undefined) await files.remove(file.name);
      throw error;
    }
    file = await files.publish(file);
    stored.table = file.table;
    await files.replace({ ...file, through: snapshot.through ?? -1 });
    await this.#betweenSlots(() => store.evict(stored));
  }

  async #build(file: StateFile, snapshot: ViewSnapshot): Promise<StoredVersions> {
    const { clock, memoryBytes } = this.options;
    const view = snapshot.view.store.versions;
    if (view === undefined) throw new Error('the state has no versioned store');
    const { hasSummarizedKeys } = snapshot.view.version;
    const builder = new TableBuilder(view, new Leases(), file.table, memoryBytes / 2, hasSummarizedKeys);
    const slices = new TimeSlices(clock);
    for (const bytes of builder.copy(view)) {
      if (this.#isClosed) throw new ReadExpired();
      if (builder.isFull) await builder.flush();
      if (slices.isOver(bytes)) await slices.pause();
    }
    if (builder.sum.first !== view.sum.first || builder.sum.second !== view.sum.second)
      throw new Error('the state in memory does not match its digest: rebuild this replica');
    await builder.complete(slices);
    const batch = new TableBatch();
    this.restBytes = await addRest(batch, file, snapshot, clock);
    await file.table.commit(batch);
    return builder.stored;
  }

  async #defragment(): Promise<void> {
    const { state, files, clock } = this.options;
    // A move from memory writes the keys that were deleted since it began.
    if (state.versions?.stored === undefined && (this.isInCharge || this.#running !== undefined))
      await this.commit();
    const stored = state.versions?.stored;
    if (stored === undefined) return;
    const isCurrent = (): boolean => state.versions?.stored === stored;
    // The versions that a deferred deletion has ended cannot be freed before its tombstones are written.
    const lastRevision = state.versions?.revision ?? 0;
    while (isCurrent() && (state.versions?.deletions[0]?.record.revision ?? Infinity) <= lastRevision)
      await this.commit();
    const needed = stored.neededRevision();
    // Reads from before the last compaction would keep its space in use for a minute.
    stored.expireFinishedReads();
    do await this.commit();
    while (isCurrent() && this.hasGarbage && stored.progress.swept.modRevision < needed);
    state.versions?.purge(lastRevision);
    while (isCurrent() && (state.versions?.purgeable[0]?.revision ?? Infinity) <= lastRevision)
      await this.commit();
    const copy: Copy = { file: await files.create(), nextKey: '\0' };
    try {
      this.#copy = copy;
      while (copy.nextKey !== undefined) {
        await this.exclusively(() => this.#copyPart(stored, copy));
        await clock.sleep(0);
      }
    } finally {
      this.#copy = undefined;
      await this.exclusively(() => files.remove(copy.file.name));
    }
  }

  async #copyPart(stored: StoredVersions, copy: Copy): Promise<void> {
    const { files, clock } = this.options;
    const { current } = files;
    if (this.#isClosed || current?.table !== stored.table) throw new ReadExpired();
    if (copy.failure instanceof Error) throw copy.failure;
    const [batch, slices] = [new TableBatch(), new TimeSlices(clock)];
    const from = copy.nextKey ?? '';
    copy.nextKey = undefined;
    for (const [key, value] of rowsOf(stored, from, '\xff')) {
      if (batch.bytes >= this.#commitBytes() / 2) {
        copy.nextKey = key;
        break;
      }
      batch.put(key, value);
      if (slices.isOver(value.length)) await slices.pause();
    }
    await copy.file.table.commit(batch);
    if (copy.nextKey !== undefined) return;
    this.#copy = undefined;
    const file = await files.publish(copy.file);
    stored.table = file.table;
    await files.replace({ ...current, ...file });
  }
}
