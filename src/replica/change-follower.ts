import type { CancelSignal } from '../runtime/cancellation.js';
import type { Hash64 } from '../runtime/hash.js';
import type { StoreEvent } from '../state/mvcc/chunk.js';

/** Receives the changes of all keys in all groups, in order and each once. */
export interface ChangeReceiver {
  /** Receives whole revisions. Returns false to get them again after `resume`. */
  receive(events: readonly StoreEvent[], through: number): boolean;
  /**
   * Receives one large revision. Returns undefined to get it again after `resume`. Nothing else arrives until the promise settles, and after
   * a rejection the revision is offered again.
   */
  receiveLarge(pages: AsyncIterable<readonly StoreEvent[]>, revision: number): Promise<void> | undefined;
  /** The history has lost changes that were not received. Nothing follows. */
  onCompacted(): void;
}

export interface ChangeFollower {
  /** The changes after this revision are passed on. */
  readonly afterRevision: number;
  resume(): void;
  /** Calls back with a revision through which everything was received, if that includes all writes from before the call. @throws CallError */
  confirm(onConfirmed: (revision: number) => void): Promise<void>;
  /** Reads all keys at a revision, and returns the sum of their `portableVersion`. @throws CallError */
  hashAt(revision: number): Promise<Hash64 | 'compacted' | 'in-future'>;
  close(): void;
}

/** @param afterRevision default: the present one @throws CallError */
export type FollowChanges = (
  afterRevision: number | undefined,
  receiver: ChangeReceiver,
  signal: CancelSignal,
) => Promise<ChangeFollower>;
