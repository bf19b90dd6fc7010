/**
 * The response of a write is read from the history, in the turn in which its slot ends. By then a compaction can have passed its
 * revision: a later command of that turn, or the limit of the history, which the write itself has exceeded. A replica therefore keeps
 * what a slot has dropped until a later turn. It only holds references, so the replicated state does not depend on it (R13).
 */

import type { Clock } from '../../runtime/clock.js';
import type { Listeners } from '../../runtime/events.js';
import type { Chunk } from '../mvcc/chunk.js';
import { oneKey } from '../mvcc/key-range.js';
import type { VersionedStore } from '../mvcc/store.js';
import type { ReplySource } from '../mvcc/transaction.js';

interface ChangingState {
  readonly versions: VersionedStore;
  readonly changed: Listeners<[]>;
}

type Compaction = Pick<VersionedStore, 'compactRevision' | 'historyRevision'>;

const compactionOf = ({ compactRevision, historyRevision }: Compaction): Compaction => ({
  compactRevision,
  historyRevision,
});

/** Follows the compactions of one store with a delay. */
export class ResponseHistory {
  #kept: Compaction;
  /** As of the end of the last slot. The writes of a slot that is still being applied need no more than that. */
  #applied: Compaction;
  #dropped: readonly Chunk[] = [];
  #isReleasing = false;

  constructor(
    readonly store: VersionedStore,
    private readonly clock: Clock,
  ) {
    this.#kept = compactionOf(store);
    this.#applied = this.#kept;
  }

  /** See `FollowedHistory.followers`. */
  get firstRevision(): number {
    return this.#kept.historyRevision;
  }

  /** Whether it has revisions that the store has compacted. */
  get isBehind(): boolean {
    return this.#kept.compactRevision < this.store.compactRevision;
  }

  keep(chunks: readonly Chunk[]): void {
    this.#dropped = this.#dropped.concat(chunks);
  }

  onSlotEnd(): void {
    const { compactRevision, historyRevision } = this.#applied;
    if (compactRevision === this.store.compactRevision && historyRevision === this.store.historyRevision)
      return;
    this.#applied = compactionOf(this.store);
    this.#releaseLater();
  }

  /** Reads the store as if the latest compactions had not happened. Returns undefined if a new state file lacks what they dropped. */
  source(): ReplySource | undefined {
    const { compactRevision, historyRevision } = this.#kept;
    const reader = this.store.backend.frozen(historyRevision, this.#dropped);
    if (!reader.hold()) return undefined;
    return {
      compactRevision,
      backend: { frozen: () => reader },
      changes: (revision, skipped = 0) => reader.changes(revision, skipped, compactRevision),
      range: (range, at) => reader.range(range, at),
      get: (key, at) => [...reader.range(oneKey(key), at)][0],
    };
  }

  #releaseLater(): void {
    const applied = this.#applied;
    if (this.#isReleasing || applied === this.#kept) return;
    this.#isReleasing = true;
    this.clock.timer(0, () => {
      this.#isReleasing = false;
      this.#kept = applied;
      this.#dropped = this.#dropped.filter(({ firstRevision }) => firstRevision >= applied.historyRevision);
      this.#releaseLater();
    });
  }
}

/** Starts to keep the history for responses. The result returns that of the present store, which a snapshot can replace. */
export function keepResponseHistory(state: ChangingState, clock: Clock): () => ResponseHistory | undefined {
  let present: ResponseHistory | undefined;
  const follow = (): void => {
    const store = state.versions;
    if (store === present?.store) {
      present.onSlotEnd();
      return;
    }
    const history = new ResponseHistory(store, clock);
    store.backend.history.followers.add(history);
    store.backend.history.dropped.add((chunks) => history.keep(chunks));
    present = history;
  };
  follow();
  state.changed.add(follow);
  return () => present;
}
