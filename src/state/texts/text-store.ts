import type { BytesWrite } from '../codec/write-decoder.js';
import type { StoreCounters, VersionedStore } from '../mvcc/store.js';
import type { GetOperation, Result, WriteResult } from '../operation.js';
import type { StoreSnapshot } from '../chunks/format.js';

/**
 * The keys and values of the replicated state. `VersionedTexts` is the current implementation, and upgrade/ has that of state
 * versions 1 to 3.
 */
export interface StateStore {
  /** History, transactions and leases. Before state version 4 this store is empty, and no command changes it. */
  readonly versions: VersionedStore;
  /** Number of keys. */
  readonly size: number;
  /** The store's part of the digest, which is updated at each write. */
  readonly counters: StoreCounters;
  get(operation: GetOperation): Result;
  /** Returns all keys with their values in key order, except those that are not valid UTF-8. */
  texts(): Iterable<readonly [key: string, value: string]>;
  /** Before state version 4, key and value must be valid UTF-8. A rejected write changes nothing. */
  apply(write: BytesWrite, keepsLease: boolean): WriteResult;
  /** Returns the current content without copying it. Later writes do not affect the result. */
  snapshot(): StoreSnapshot;
}
