import type {
  Change,
  Keys,
  Page,
  Query,
  Transaction,
  TransactionResult,
} from '../../client/store/requests.js';

/** A revision with the time at which it was seen. All times come from one monotonic clock. */
export interface Sighting {
  readonly at: number;
  readonly revision: number;
}

export interface Answered<Reply> {
  readonly at: number;
  readonly reply: Reply;
}

interface Called {
  readonly client: string;
  readonly calledAt: number;
}

/** A transaction, which may have run at any time after the call, or never, if it has no answer. */
export interface TransactionCall extends Called {
  readonly transaction: Transaction;
  readonly answer: Answered<TransactionResult> | undefined;
}

export interface QueryCall extends Called {
  readonly query: Query;
  readonly answer: Answered<Page>;
}

export interface WatchRecord {
  readonly client: string;
  readonly keys: Keys;
  readonly fromRevision: number;
  readonly changes: readonly { readonly at: number; readonly change: Change }[];
  /** The revision that the error named with which the watch ended, if changes were compacted before it received them. */
  readonly compactRevision?: number;
}

/**
 * What the clients of a versioned store observed on keys that no other client changes. Transactions that certainly did not run are not part
 * of it.
 */
export interface StoreHistory {
  readonly transactions: readonly TransactionCall[];
  readonly queries: readonly QueryCall[];
  /** Together they have every change. */
  readonly watches: readonly WatchRecord[];
  /** In order of time. */
  readonly compactions: readonly Sighting[];
}

export const revisionOf = (change: Change): number =>
  change.kind === 'put' ? change.entry.revision : change.revision;
