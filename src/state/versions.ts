/** The rules of one version of the replicated state (R14). Code tests these properties and never the number. */
export interface StateVersion {
  readonly number: number;
  /** The first session id is offset by a random number, so that no two clusters issue the same ids. */
  readonly hasRandomSessionIds: boolean;
  /** A recorded reply includes a hash of its write, so that another write with the same sequence is rejected. */
  readonly recordsWriteHashes: boolean;
  /** That hash is computed from the bytes of the key and the value instead of their text. */
  readonly hashesWritesAsBytes: boolean;
  /** Keys are held in a `VersionedStore`, which adds history, transactions and leases. Earlier versions use legacy/. */
  readonly hasVersionedStore: boolean;
  /** A write with a request id is applied at most once. */
  readonly hasRequestIds: boolean;
  /** When there are too many sessions, those that have never written expire first. */
  readonly expiresUnusedSessionsFirst: boolean;
  /** The membership is part of the state, and commands can change it. */
  readonly hasMembership: boolean;
  /** The quota, the limit of the history and the alarms are part of the state, and commands can change them. */
  readonly hasLimits: boolean;
  /** Users, roles and the progress of an import are part of the state, and writes are checked against them. */
  readonly hasAdministration: boolean;
  /** A large state moves to a state file, which earlier releases cannot open, and the first compaction lifts the limit of the history. */
  readonly hasLargeStores: boolean;
  /** Keys can be divided among groups, and a request id is recorded with its key. */
  readonly hasShards: boolean;
  /** `synod etcd` keeps its files below `member/`, where earlier releases do not look for them. */
  readonly hasMemberDirectory: boolean;
  /** A permission with an empty key does not allow a logged write to use the keys of a lease. */
  readonly ignoresEmptyPermissionKeys: boolean;
  /** A snapshot names its cluster, and a restored cluster must have that origin to replace a lost group. */
  readonly hasOrigins: boolean;
  /** A member can have several peer URLs, each with its scheme. */
  readonly hasPeerUrls: boolean;
  /** A member registers its name, its client URLs, and the cluster that it would found alone. */
  readonly hasListings: boolean;
  /** As a write is, a renewal of leases is rejected if permissions have changed since it was checked. */
  readonly fencesRenewals: boolean;
  /** A compaction also drops the changes of its own revision if they have replaced many values. */
  readonly dropsLargeCompactedRevisions: boolean;
  /** The writes of a batch that have no session share one sequence number. */
  readonly numbersBatches: boolean;
  /** The index of a state file has the summaries and the counts of its keys, and long values fill whole pages. Results do not change. */
  readonly hasSummarizedKeys: boolean;
  /** Every member can fetch truncated slots from the backlog of a peer, in place of a snapshot. */
  readonly hasBacklog: boolean;
  /** A state file can hold a large deletion as a rule, and receives its tombstones in later commits. Results do not change. */
  readonly defersDeletions: boolean;
  /** A move erases the copy that it leaves with its history, and a snapshot of a group lists the chunks of the history. */
  readonly erasesMovedKeys: boolean;
  /** A backup has the map, and a group can be absent from its place in it, because it is lost or not restored yet. */
  readonly hasVacantGroups: boolean;
  /** A slot changes only as much as fits into the memory of a small replica; see slot-cost.ts. Recorded replies have lower limits. */
  readonly boundsSlots: boolean;
  /** An import applies a revision that is longer than a step in parts, instead of collecting it in memory. */
  readonly importsInParts: boolean;
  /** A restored state names the history from which it was restored. */
  readonly hasParentHistory: boolean;
  /** A prefix can have a quota; see quotas/. */
  readonly hasQuotas: boolean;
  /** A peer can get the rows of a state file in place of a snapshot, so all replicas must read the same rows. */
  readonly copiesRows: boolean;
  /** Sessions and request ids belong to users, and a full table evicts from the user with the most; see shares.ts. */
  readonly hasOwners: boolean;
  /** A quota can let existing keys grow beyond its limit of bytes. */
  readonly hasQuotaHeadroom: boolean;
  /** Each session id is a random distance above the last, so that a cluster that returns to an older copy issues other ids. */
  readonly hasSessionIdGaps: boolean;
  /** Every replica reads the session in the metadata of an etcd write, and relays calls for the sessions of other groups. */
  readonly hasSessionMetadata: boolean;
  /** Followers of `omnipaxos` decide with the vote of their leader (R28). */
  readonly reportsVotes: boolean;
  /** An import can be resumed, fence its source, hold its leases and be aborted, and a store can be frozen; see import/. */
  readonly hasChangeovers: boolean;
  /** A changeover records the members of its source, the targets of the relays, and whether the fence has held; see changeover.ts. */
  readonly watchesFences: boolean;
  /** Every member writes the key of a lock again before it relies on it, and a full quota admits that; see claim-rewrite.ts. */
  readonly rewritesClaims: boolean;
  /** A batch names its time and its callers, for the trail. Results do not change. */
  readonly namesAuthors: boolean;
  /** The state records that an access file protects the cluster. */
  readonly recordsProtection: boolean;
  /** An id can be reserved at the address of a member, so that its replacement can start on the same machine. */
  readonly reservesSharedAddresses: boolean;
  /** A changeover records the revision of etcd's users, so that any command notices their change during the hold. */
  readonly watchesUsers: boolean;
  /** Each replica keeps the target of its relay in the state, for the way back to etcd. */
  readonly keepsRoutes: boolean;
  /** A write of `KVService` keeps the lease of its key. */
  readonly keepsLeasesOfTexts: boolean;
  /** A write of `KVService` raises the limit of the history, as one of the etcd API does. */
  readonly keepsHistoryOfTexts: boolean;
  /** Request ids are kept for a minute, and a call that states its start never runs twice; see kept-requests.ts. */
  readonly keepsRequests: boolean;
  /** A replica writes the snapshot format of the active version, so that replicas that are not upgraded yet can read it. */
  readonly snapshotFormat: number;
  /** Length of the digest. A version can only append fields; see `digestOf`. */
  readonly digestBytes: number;
}

// Released versions must never change: replicas of different releases apply the same log and compare digests.

const initial: StateVersion = {
  number: 1,
  hasRandomSessionIds: false,
  recordsWriteHashes: false,
  hashesWritesAsBytes: false,
  hasVersionedStore: false,
  hasRequestIds: false,
  expiresUnusedSessionsFirst: false,
  hasMembership: false,
  hasLimits: false,
  hasAdministration: false,
  hasLargeStores: false,
  hasShards: false,
  hasMemberDirectory: false,
  dropsLargeCompactedRevisions: false,
  hasPeerUrls: false,
  hasListings: false,
  ignoresEmptyPermissionKeys: false,
  hasOrigins: false,
  fencesRenewals: false,
  numbersBatches: false,
  hasSummarizedKeys: false,
  hasBacklog: false,
  defersDeletions: false,
  erasesMovedKeys: false,
  hasVacantGroups: false,
  boundsSlots: false,
  importsInParts: false,
  hasParentHistory: false,
  hasQuotas: false,
  copiesRows: false,
  hasOwners: false,
  hasQuotaHeadroom: false,
  hasSessionIdGaps: false,
  hasSessionMetadata: false,
  reportsVotes: false,
  hasChangeovers: false,
  watchesFences: false,
  rewritesClaims: false,
  namesAuthors: false,
  recordsProtection: false,
  watchesUsers: false,
  keepsRoutes: false,
  keepsRequests: false,
  reservesSharedAddresses: false,
  keepsLeasesOfTexts: false,
  keepsHistoryOfTexts: false,
  snapshotFormat: 1,
  digestBytes: 48,
};

const withWriteHashes: StateVersion = {
  ...initial,
  number: 2,
  hasRandomSessionIds: true,
  recordsWriteHashes: true,
  digestBytes: 56,
};

export const withByteHashes: StateVersion = { ...withWriteHashes, number: 3, hashesWritesAsBytes: true };

export const withVersionedStore: StateVersion = {
  ...withByteHashes,
  number: 4,
  hasVersionedStore: true,
  hasRequestIds: true,
  expiresUnusedSessionsFirst: true,
  snapshotFormat: 2,
  digestBytes: 124,
};

export const withMembership: StateVersion = {
  ...withVersionedStore,
  number: 5,
  hasMembership: true,
  snapshotFormat: 3,
  digestBytes: 132,
};

const withLimits: StateVersion = {
  ...withMembership,
  number: 6,
  hasLimits: true,
  snapshotFormat: 4,
  digestBytes: 140,
};

const withAdministration: StateVersion = {
  ...withLimits,
  number: 7,
  hasAdministration: true,
  snapshotFormat: 5,
  digestBytes: 148,
};

const withLargeStores: StateVersion = { ...withAdministration, number: 8, hasLargeStores: true };

const withShards: StateVersion = { ...withLargeStores, number: 9, hasShards: true };

const withMemberDirectory: StateVersion = {
  ...withShards,
  number: 10,
  hasMemberDirectory: true,
  dropsLargeCompactedRevisions: true,
  fencesRenewals: true,
  hasPeerUrls: true,
  hasOrigins: true,
  ignoresEmptyPermissionKeys: true,
};

const withBatchSessions: StateVersion = { ...withMemberDirectory, number: 11, numbersBatches: true };

const withSummarizedKeys: StateVersion = {
  ...withBatchSessions,
  number: 12,
  hasSummarizedKeys: true,
  hasBacklog: true,
};

const withDeferredDeletions: StateVersion = { ...withSummarizedKeys, number: 13, defersDeletions: true };

const withErasures: StateVersion = {
  ...withDeferredDeletions,
  number: 14,
  erasesMovedKeys: true,
  hasVacantGroups: true,
};

const withBoundedSlots: StateVersion = {
  ...withErasures,
  number: 15,
  hasOwners: true,
  importsInParts: true,
  hasParentHistory: true,
  boundsSlots: true,
  hasQuotas: true,
  copiesRows: true,
};

const withQuotaHeadroom: StateVersion = {
  ...withBoundedSlots,
  number: 16,
  hasListings: true,
  hasQuotaHeadroom: true,
  hasSessionIdGaps: true,
  hasSessionMetadata: true,
  reportsVotes: true,
  hasChangeovers: true,
};

const withWatchedFences: StateVersion = {
  ...withQuotaHeadroom,
  number: 17,
  watchesFences: true,
  rewritesClaims: true,
  namesAuthors: true,
};

const withProtection: StateVersion = {
  ...withWatchedFences,
  number: 18,
  recordsProtection: true,
  keepsLeasesOfTexts: true,
  keepsHistoryOfTexts: true,
  watchesUsers: true,
  keepsRoutes: true,
  keepsRequests: true,
  reservesSharedAddresses: true,
};

const all = [
  initial,
  withWriteHashes,
  withByteHashes,
  withVersionedStore,
  withMembership,
  withLimits,
  withAdministration,
  withLargeStores,
  withShards,
  withMemberDirectory,
  withBatchSessions,
  withSummarizedKeys,
  withDeferredDeletions,
  withErasures,
  withBoundedSlots,
  withQuotaHeadroom,
  withWatchedFences,
  withProtection,
];

/** New clusters start with this version. */
export const latestVersion = withProtection;

/** The range of state versions that this release can apply. */
export const stateVersions = { minimum: initial.number, maximum: latestVersion.number } as const;

export const isSupportedVersion = (number: number): boolean =>
  all.some((version) => version.number === number);

/** Returns the rules of a state version, or those of the nearest one if the number is not supported. */
export const stateVersionOf = (number: number): StateVersion =>
  all.findLast((version) => version.number <= number) ?? initial;

/** A RaiseVersion to a version that this software cannot apply (R14). */
export class UnsupportedVersion extends Error {
  constructor(version: number, maximum: number) {
    super(`the log requires state version ${version}, but this release supports only up to ${maximum}`);
    this.name = 'UnsupportedVersion';
  }
}
