import type { Call } from '../../rpc/call.js';
import type { CancelSignal } from '../../runtime/cancellation.js';

/** Text in UTF-8, or any bytes. */
export type Bytes = string | Uint8Array;

/** One key, all keys with a prefix, or those from one up to another, in the order of their bytes. */
export type Keys =
  | string
  /** With `from` or `to`, only the keys that are also within these bounds. */
  | { readonly prefix: string; readonly from?: string; readonly to?: string }
  | { readonly from: string; readonly to: string };

export interface EntryFields {
  readonly key: string;
  readonly binaryKey?: Uint8Array;
  readonly leaseId?: string;
  readonly bytes: Uint8Array;
  readonly revision: number;
  readonly createRevision: number;
  readonly version: number;
}

const strictUtf8 = new TextDecoder('utf-8', { fatal: true, ignoreBOM: true });

/** A key with its value, as of one revision of the store. */
export class Entry implements EntryFields {
  readonly key: string;
  /** The exact key, present only if it is not UTF-8. `key` then has U+FFFD in place of the invalid bytes. */
  declare readonly binaryKey?: Uint8Array;
  /** Present only if the key has a lease. */
  declare readonly leaseId?: string;
  /** The value. */
  readonly bytes: Uint8Array;
  /** Of the last change of the key. Every change of the store has a higher one than those before. */
  readonly revision: number;
  readonly createRevision: number;
  /** Number of changes since the key was created. */
  readonly version: number;

  constructor(fields: EntryFields) {
    this.key = fields.key;
    if (fields.binaryKey !== undefined) this.binaryKey = fields.binaryKey;
    if (fields.leaseId !== undefined) this.leaseId = fields.leaseId;
    this.bytes = fields.bytes;
    this.revision = fields.revision;
    this.createRevision = fields.createRevision;
    this.version = fields.version;
  }

  /** The value as text. @throws TypeError if it is not UTF-8 */
  get value(): string {
    return strictUtf8.decode(this.bytes);
  }

  /** Parses the value as JSON. @throws SyntaxError, TypeError */
  json(): unknown {
    return JSON.parse(this.value);
  }
}

interface ComparedKey {
  readonly key: string;
  /** Replaces `key`, for a key that is not UTF-8. */
  readonly binaryKey?: Uint8Array;
}

/** What must hold for a key. If it has several of these fields, all must hold. An `Entry` compares only its value. */
export type Condition = ComparedKey &
  (
    | { readonly exists: boolean }
    | { readonly value: Bytes }
    /** The key has not changed since this revision. */
    | { readonly revision: number }
  );

/** Compares a field of a key with the given one. The numbers of a missing key are 0, and no comparison of its value holds. */
export type Comparison = ComparedKey & {
  /** The stored field is the left operand, and values are ordered by their bytes. Default: `=`. */
  readonly operator?: '=' | '!=' | '<' | '>';
} & (
    | { readonly value: Bytes }
    | { readonly revision: number }
    | { readonly createRevision: number }
    | { readonly version: number }
  );

export type Step =
  | {
      readonly put: string;
      /** Replaces `put`, for a key that is not UTF-8. */
      readonly binaryKey?: Uint8Array;
      readonly value: Bytes;
      /** The key is deleted when this lease ends. With `null`, and by default as in etcd, the key has no lease afterwards. */
      readonly leaseId?: string | null;
      /** `keep` keeps the lease, and requires the key to exist. `fail`, in `then`, adds the condition that the key has no lease. */
      readonly ifLeased?: 'keep' | 'fail' | undefined;
    }
  | {
      readonly delete: Keys;
      /** Replaces `delete`, for one key that is not UTF-8. */
      readonly binaryKey?: Uint8Array;
    }
  | {
      readonly get: Keys;
      /** Replaces `get`, for one key that is not UTF-8. */
      readonly binaryKey?: Uint8Array;
    };

export interface Transaction {
  /** Default: none. */
  readonly if?: readonly (Condition | Comparison)[];
  /** Runs if all conditions hold. All changes have the same revision. */
  readonly then: readonly Step[];
  /** Runs otherwise. Default: nothing. */
  readonly else?: readonly Step[];
}

export interface TransactionResult {
  /** Whether the conditions held. */
  readonly succeeded: boolean;
  readonly revision: number;
  /** For each step that ran: the entries of a `get`, the number of keys of a `delete`, and undefined for a `put`. */
  readonly results: readonly (readonly Entry[] | number | undefined)[];
}

/** A change of one key. */
export type Change =
  | { readonly kind: 'put'; readonly entry: Entry; readonly previous: Entry | undefined }
  | {
      readonly kind: 'delete';
      readonly key: string;
      /** As in `Entry`. */
      readonly binaryKey?: Uint8Array;
      readonly revision: number;
      readonly previous: Entry | undefined;
    };

export interface Query {
  readonly keys: Keys;
  /** Omits the keys of the range up to and including this one, in the order of the query. */
  readonly after?: Bytes | undefined;
  readonly limit: number;
  /** Undefined: the present one. */
  readonly revision: number | undefined;
  readonly keysOnly: boolean;
  readonly countOnly?: boolean;
  readonly reverse?: boolean;
  readonly serializable?: boolean;
  /** Orders the keys by their creation, and omits those that were created after this revision. */
  readonly createdThrough?: number;
}

/** A revision of one cluster. */
export interface StorePosition {
  /** The number of the cluster in the header of the response. */
  readonly cluster?: string;
  readonly history?: Description;
  readonly revision: number;
}

export interface Page extends StorePosition {
  readonly entries: readonly Entry[];
  readonly hasMore: boolean;
  /** The number of keys in the range, regardless of the limit. */
  readonly count: number;
}

export interface Watch {
  readonly keys: Keys;
  readonly fromRevision: number;
}

export interface WatchStreamOptions {
  /** Ends the stream. */
  readonly signal: CancelSignal;
  /** Called with the position of the replica before any change is passed on. A rejection ends the stream. */
  readonly onOpen?: (replica: StorePosition) => Promise<void>;
}

/** All changes up to and with a revision that have not been received before; none if only the revision has advanced. */
export interface WatchedChanges {
  readonly changes: readonly Change[];
  readonly revision: number;
}

export interface LeaseStatus {
  readonly ttlSeconds: number;
  readonly remainingSeconds: number;
  readonly keys: readonly string[];
  /** The same keys as bytes, which are exact also if they are not UTF-8. */
  readonly keyBytes: readonly Uint8Array[];
}

/** See `synod.kv.v1.DescribeResponse`. */
export interface Description {
  readonly stateVersion: number;
  readonly historyId: string;
  readonly group: number;
}

/** Stands for that of etcd. */
export const noDescription: Description = { stateVersion: 0, historyId: '', group: 0 };

export const hasWrites = (transaction: Transaction): boolean =>
  [...transaction.then, ...(transaction.else ?? [])].some((step) => 'put' in step || 'delete' in step);

/** The versioned store of one replica. Its calls reject with `CallError`. */
export interface StoreConnection {
  readonly describe: Call<{ readonly wantsHistoryId: boolean }, Description>;
  readonly query: Call<Query, Page>;
  readonly transact: Call<Transaction, TransactionResult>;
  /** Returns the id of a lease with this time to live, in seconds. */
  readonly grantLease: Call<number, string>;
  readonly revokeLease: Call<string, void>;
  /** Returns the time to live of the lease, in seconds. */
  readonly renewLease: Call<string, number>;
  readonly findLease: Call<string, LeaseStatus>;
  /** Returns the ids of all leases. */
  readonly listLeases: Call<void, readonly string[]>;
  readonly watch: (watch: Watch, options: WatchStreamOptions) => AsyncIterable<WatchedChanges>;
}
