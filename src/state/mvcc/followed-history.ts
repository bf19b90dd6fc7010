import type { Chunk, StoreEvent } from './chunk.js';
import type { History } from './history.js';
import type { VersionReader } from './reader.js';
import type { Version } from './version.js';

/** What a reader needs to follow a history beyond its compactions. */
export class FollowedHistory {
  /** The state file keeps the changes that these still need. */
  readonly followers = new Set<{ readonly firstRevision: number }>();
  readonly dropped: History['dropped'];

  constructor(
    private readonly history: History,
    private readonly backend: { readonly reader: VersionReader },
  ) {
    this.dropped = history.dropped;
  }

  get firstRevision(): number {
    return this.history.firstRevision;
  }

  /** `changes` and `before` work from this revision on. Chunks that were dropped before it hold their changes themselves. */
  get readableRevision(): number {
    return this.backend.reader.stored?.floor ?? this.firstRevision;
  }

  get neededRevision(): number {
    let revision = this.firstRevision;
    for (const follower of this.followers) revision = Math.min(revision, follower.firstRevision);
    return revision;
  }

  get hasStateFile(): boolean {
    return this.backend.reader.stored !== undefined;
  }

  /** The chunks with changes in memory. The last one may still grow. */
  chunks(): readonly Chunk[] {
    return [...this.history.inMemory];
  }

  /** See `VersionedStore.changes`. */
  changes(revision: number, skipped: number, compactRevision: number): Generator<StoreEvent> {
    return this.backend.reader.changes(revision, skipped, compactRevision);
  }

  before(version: Version): Version | undefined {
    return this.backend.reader.before(version);
  }
}
