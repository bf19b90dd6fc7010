import { changesIn, versionBefore, type Chunk, type StoreEvent } from '../../state/mvcc/chunk.js';
import type { FollowedHistory } from '../../state/mvcc/followed-history.js';
import { live, type Version } from '../../state/mvcc/version.js';
import type { Clock } from '../../runtime/clock.js';

/**
 * The history of the store, preceded by the chunks that the store has dropped and watchers may still need. It only holds references,
 * so the replicated state is the same with and without watchers (R13).
 */
export class WatchHistory {
  #history: FollowedHistory;
  /** Consecutive, and followed by the history without a gap. */
  readonly #retained: Chunk[] = [];
  /** When each of them was dropped. */
  readonly #droppedMs: number[] = [];
  #retainedBytes = 0;

  constructor(
    history: FollowedHistory,
    private readonly clock: Pick<Clock, 'now'>,
  ) {
    this.#history = history;
    this.#listenTo(history);
  }

  /** All changes from this revision on can be read. */
  get firstRevision(): number {
    return (this.#retained[0] ?? this.#history).firstRevision;
  }

  /** What the retained chunks have written. Deletions do not count: they only delay the release of memory that was already in use. */
  get retainedBytes(): number {
    return this.#retainedBytes;
  }

  /** Whether the retained changes take space in the state file instead of memory. */
  get isOnDisk(): boolean {
    return this.#history.hasStateFile;
  }

  /** When the oldest retained chunk was dropped. */
  get oldestMs(): number | undefined {
    return this.#droppedMs[0];
  }

  /** Continues with the present history, which is another one after the installation of a snapshot. */
  follow(history: FollowedHistory): void {
    if (history === this.#history) return;
    const chunks = this.#history
      .chunks()
      .filter((chunk) => chunk.firstRevision >= this.#history.firstRevision);
    const lastRevision = chunks.at(-1)?.changes.at(-1)?.modRevision ?? -Infinity;
    const { firstRevision } = history;
    // The state file of the old history is about to be deleted.
    const continues =
      !this.#history.hasStateFile &&
      firstRevision >= this.#history.firstRevision &&
      firstRevision <= lastRevision + 1;
    this.#history = history;
    this.#listenTo(history);
    // All replicas begin their chunks at the same revisions, so these do not overlap the new history.
    if (continues) this.#retain(chunks.filter((chunk) => chunk.firstRevision < firstRevision));
    else this.release(Infinity);
  }

  /**
   * Returns the changes from a revision on, each with its previous version. The store must not change meanwhile.
   * @param skipped leaves out this many changes of the revision
   */
  changes(revision: number, skipped: number): Iterable<StoreEvent> {
    return revision >= this.#history.readableRevision
      ? this.#history.changes(revision, skipped, 0)
      : this.#fromRetained(revision, skipped);
  }

  *#fromRetained(revision: number, skipped: number): Generator<StoreEvent> {
    const { readableRevision } = this.#history;
    const earlier = this.#retained.filter((chunk) => chunk.firstRevision < readableRevision);
    yield* changesIn(earlier, revision, skipped, 0);
    yield* this.#history.changes(readableRevision, 0, 0);
  }

  /** The version that a key had before the revision of a change. */
  beforeRevisionOf(change: Version): Version | undefined {
    const isRetained = change.modRevision < this.#history.readableRevision;
    let version: Version | undefined = change;
    while (version?.modRevision === change.modRevision)
      version = isRetained ? versionBefore(this.#retained, version) : this.#history.before(version);
    return live(version);
  }

  /** Releases the oldest chunks that end before `revision`, as long as `isDue` holds. */
  release(revision: number, isDue: (droppedMs: number) => boolean = () => true): void {
    let count = 0;
    for (const { writtenBytes } of this.#retained) {
      const next = this.#retained[count + 1] ?? this.#history;
      if (next.firstRevision > revision || !isDue(this.#droppedMs[count] ?? 0)) break;
      this.#retainedBytes -= writtenBytes;
      count += 1;
    }
    this.#retained.splice(0, count);
    this.#droppedMs.splice(0, count);
  }

  #listenTo(history: FollowedHistory): void {
    history.followers.add(this);
    history.dropped.add((chunks) => {
      if (history === this.#history) this.#retain(chunks);
    });
  }

  #retain(chunks: readonly Chunk[]): void {
    const nowMs = this.clock.now();
    for (const chunk of chunks) {
      // The changes of a chunk that the history can still read would keep their values in memory for nothing.
      const isReadable = this.isOnDisk && chunk.firstRevision >= this.#history.readableRevision;
      this.#retained.push(isReadable ? chunk.after(Infinity) : chunk);
      this.#droppedMs.push(nowMs);
      this.#retainedBytes += chunk.writtenBytes;
    }
  }
}
