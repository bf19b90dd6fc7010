// The JSON of the calls for keys, their changes and leases. See protocol.ts.

/** Bytes as a string with one code unit for each byte. */
export type Binary = string;

export interface KeysQuery {
  readonly prefix: Binary;
  /** The `next` of the previous page. */
  readonly from?: Binary | undefined;
}

/** A folder stands for all keys that continue the prefix up to the same slash. */
export type KeyRow =
  | { readonly kind: 'key'; readonly key: Binary; readonly preview?: Binary }
  | { readonly kind: 'folder'; readonly key: Binary; readonly count: number };

export interface KeysView {
  /** Of the keys with the prefix that the user may read. */
  readonly keyCount: number;
  /** The user may not read all keys with the prefix. */
  readonly isPartial: boolean;
  readonly rows: readonly KeyRow[];
  /** Undefined on the last page. */
  readonly next?: Binary | undefined;
  /** Why this user cannot write now; empty if writes are possible. */
  readonly writeObstacle: string;
}

export interface ValueQuery {
  readonly key: Binary;
  /** Default: the present one. */
  readonly revision?: number | undefined;
}

export interface StoredValue {
  readonly kind: 'value';
  /** The start of the value, if `valueBytes` is larger. */
  readonly value: Binary;
  readonly valueBytes: number;
  /** Of the put that has written it. */
  readonly revision: number;
  readonly createRevision: number;
  readonly version: number;
  readonly lease?: string | undefined;
}

export type ValueView = (StoredValue | { readonly kind: 'absent' | 'compacted' }) & {
  readonly isWritable: boolean;
};

export interface KeyWrite {
  readonly key: Binary;
  /** Null deletes the key. */
  readonly value: Binary | null;
  /** The revision that the key must have; 0 if it must not exist. Default: any. */
  readonly ifRevision?: number | undefined;
}

export interface Written {
  readonly revision: number;
  /** The write is in this slot or in an earlier one. */
  readonly slot: number;
}

export interface SelectedKeys {
  readonly key: Binary;
  readonly isPrefix: boolean;
}

export interface HistoryQuery extends SelectedKeys {
  /** Both revisions are excluded. */
  readonly after?: number | undefined;
  readonly before?: number | undefined;
}

/** A line of `synod history`, or several puts of one revision, whose kind is `write`. */
export interface ChangeRow {
  readonly kind: 'create' | 'update' | 'delete' | 'write';
  /** Of several keys, their common prefix. */
  readonly key: Binary;
  readonly keyCount: number;
  readonly revision: number;
  readonly lastRevision: number;
  /** Both come from the audit trail. Only an administrator gets the author. */
  readonly timeMs?: number | undefined;
  readonly by?: string | undefined;
}

export interface HistoryView {
  /** The present one. */
  readonly revision: number;
  /** Newest first. */
  readonly changes: readonly ChangeRow[];
  /** The `before` of the next page; undefined if this one has reached the beginning. */
  readonly earlier?: number | undefined;
  /** Changes through this revision can be missing, because they are compacted. */
  readonly missingThrough?: number | undefined;
  /** Undefined if no trail was asked. */
  readonly hasTrail?: boolean | undefined;
  /** The user may not read all of the keys. */
  readonly isPartial: boolean;
  /** Lists the changes with the archive. */
  readonly command: string;
}

/** The arguments of `synod undo`. */
export interface UndoQuery extends SelectedKeys {
  readonly to: number;
  /** Default: the present revision. */
  readonly seen?: number | undefined;
  /** For a write: the `present` of its preview. */
  readonly previewed?: number | undefined;
  readonly deletesNew: boolean;
  /** Only the keys that have changed between `to` and `seen` are of interest. */
  readonly isOneChange?: boolean | undefined;
  /** False for a preview. */
  readonly writes: boolean;
}

export type UndoOutcome =
  | 'restore'
  | 'revert'
  | 'delete'
  | 'changed'
  | 'new'
  | 'lock'
  | 'lease-ended'
  | 'too-large';

export interface UndoRow {
  readonly key: Binary;
  readonly outcome: UndoOutcome;
}

export interface UndoFolder {
  readonly folder: Binary;
  readonly keyCount: number;
  /** Whether the count includes the keys of all folders below it. */
  readonly hasSubfolders: boolean;
}

export interface UndoResult {
  readonly kind: 'done';
  readonly seen: number;
  /** The revision with which the target was compared. */
  readonly present: number;
  readonly counts: Partial<Record<UndoOutcome, number>>;
  /** The first keys of each outcome. */
  readonly rows: readonly UndoRow[];
  /** Each key that is written counts in one of them. */
  readonly folders: readonly UndoFolder[];
  /** Why this user cannot write it; empty if that is possible. */
  readonly obstacle: string;
  readonly warnings: readonly string[];
  /** Shows the same preview; undefined if a command line cannot name the keys. */
  readonly command?: string | undefined;
}

export type UndoView =
  | UndoResult
  /** The next call names the job. */
  | { readonly kind: 'running'; readonly job: string; readonly readKeys: number; readonly doneKeys: number }
  /** Only the command can do it. */
  | { readonly kind: 'needs-archive' | 'too-large'; readonly command?: string | undefined };

export interface LeaseView {
  readonly id: string;
  readonly ttlSeconds: number;
  readonly remainingMs: number;
  readonly keys: readonly Binary[];
  readonly hasMoreKeys: boolean;
  readonly lock: { readonly name: Binary; readonly isHeld: boolean } | undefined;
}

export interface LeasesView {
  readonly leases: readonly LeaseView[];
  readonly hasMore: boolean;
  /** The user sees only leases whose keys it may read. */
  readonly isPartial: boolean;
}

export interface StoreCallTypes {
  readonly read: [KeysQuery, KeysView];
  readonly value: [ValueQuery, ValueView];
  readonly write: [KeyWrite, Written];
  readonly history: [HistoryQuery, HistoryView];
  readonly undo: [UndoQuery | { readonly job: string }, UndoView];
  readonly leases: [object, LeasesView];
}
