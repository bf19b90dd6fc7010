/**
 * What each version of the replicated state has changed (R14). A log can hold entries of any version, and no member can convert its
 * log alone, because an acknowledged write may exist only as votes. Every release therefore applies all versions.
 *
 * A threshold of a released version must never change: replicas of different releases apply the same log and compare digests.
 */

/** A replica of a voting engine is closed to clients below this version, so only state/ needs the flags up to it. */
export const oldestServedVersion = 18;

/** By state version, from 1 on. The last entry also holds for all later versions. */
const snapshotFormats = [1, 1, 1, 2, 3, 4, 5];
const digestLengths = [48, 56, 56, 124, 132, 140, 148];

const entryOf = (entries: readonly number[], number: number): number =>
  entries[Math.min(number, entries.length) - 1] ?? 0;

/** Computes the rules of a version. An object literal keeps the reads of its flags fast. */
export const rulesOf = (number: number) => ({
  number,
  /** A replica writes the snapshot format of the active version, so that replicas that are not upgraded yet can read it. */
  snapshotFormat: entryOf(snapshotFormats, number),
  /** Length of the digest. A version can only append fields; see `digestOf`. */
  digestBytes: entryOf(digestLengths, number),
  /** The first session id is offset by a random number, so that no two clusters issue the same ids. */
  hasRandomSessionIds: number >= 2,
  /** A recorded reply includes a hash of its write, so that another write with the same sequence is rejected. */
  recordsWriteHashes: number >= 2,
  /** That hash is computed from the bytes of the key and the value instead of their text. */
  hashesWritesAsBytes: number >= 3,
  /** Keys are held in a `VersionedStore`, which adds history, transactions and leases. Earlier versions use store.ts. */
  hasVersionedStore: number >= 4,
  /** A write with a request id is applied at most once. */
  hasRequestIds: number >= 4,
  /** When there are too many sessions, those that have never written expire first. */
  expiresUnusedSessionsFirst: number >= 4,
  /** The membership is part of the state, and commands can change it. */
  hasMembership: number >= 5,
  /** The quota, the limit of the history and the alarms are part of the state, and commands can change them. */
  hasLimits: number >= 6,
  /** Users, roles and the progress of an import are part of the state, and writes are checked against them. */
  hasAdministration: number >= 7,
  /** A large state moves to a state file, which earlier releases cannot open, and the first compaction lifts the limit of the history. */
  hasLargeStores: number >= 8,
  /** Keys can be divided among groups, and a request id is recorded with its key. */
  allowsShards: number >= 9,
  /** `synod etcd` keeps its files below `member/`, where earlier releases do not look for them. */
  hasMemberDirectory: number >= 10,
  /** A permission with an empty key does not allow a logged write to use the keys of a lease. */
  ignoresEmptyPermissionKeys: number >= 10,
  /** A snapshot names its cluster, and a restored cluster must have that origin to replace a lost group. */
  hasOrigins: number >= 10,
  /** A member can have several peer URLs, each with its scheme. */
  hasPeerUrls: number >= 10,
  /** As a write is, a renewal of leases is rejected if permissions have changed since it was checked. */
  fencesRenewals: number >= 10,
  /** A compaction also drops the changes of its own revision if they have replaced many values. */
  dropsLargeCompactedRevisions: number >= 10,
  /** The writes of a batch that have no session share one sequence number. */
  numbersBatches: number >= 11,
  /** The index of a state file has the summaries and the counts of its keys, and long values fill whole pages. Results do not change. */
  hasSummarizedKeys: number >= 12,
  /** Every member can fetch truncated slots from the backlog of a peer, in place of a snapshot. */
  hasBacklog: number >= 12,
  /** A state file can hold a large deletion as a rule, and receives its tombstones in later commits. Results do not change. */
  defersDeletions: number >= 13,
  /** A move erases the copy that it leaves with its history, and a snapshot of a group lists the chunks of the history. */
  erasesMovedKeys: number >= 14,
  /** A backup has the map, and a group can be absent from its place in it, because it is lost or not restored yet. */
  hasVacantGroups: number >= 14,
  /** A slot changes only as much as fits into the memory of a small replica; see slot-cost.ts. Recorded replies have lower limits. */
  boundsSlots: number >= 15,
  /** An import applies a revision that is longer than a step in parts, instead of collecting it in memory. */
  importsInParts: number >= 15,
  /** A restored state names the history from which it was restored. */
  hasParentHistory: number >= 15,
  /** A prefix can have a quota; see quotas/. */
  hasQuotas: number >= 15,
  /** A peer can get the rows of a state file in place of a snapshot, so all replicas must read the same rows. */
  copiesRows: number >= 15,
  /** Sessions and request ids belong to users, and a full table evicts from the user with the most; see shares.ts. */
  hasOwners: number >= 15,
  /** A member registers its name, its client URLs, and the cluster that it would found alone. */
  hasListings: number >= 16,
  /** A quota can let existing keys grow beyond its limit of bytes. */
  hasQuotaHeadroom: number >= 16,
  /** Each session id is a random distance above the last, so that a cluster that returns to an older copy issues other ids. */
  hasSessionIdGaps: number >= 16,
  /** Every replica reads the session in the metadata of an etcd write, and relays calls for the sessions of other groups. */
  hasSessionMetadata: number >= 16,
  /** Followers of `omnipaxos` decide with the vote of their leader (R28). */
  reportsVotes: number >= 16,
  /** An import can be resumed, fence its source, hold its leases and be aborted, and a store can be frozen; see import/. */
  hasChangeovers: number >= 16,
  /** A changeover records the members of its source, the targets of the relays, and whether the fence has held; see changeover.ts. */
  watchesFences: number >= 17,
  /** Every member writes the key of a lock again before it relies on it, and a full quota admits that; see claim-rewrite.ts. */
  rewritesClaims: number >= 17,
  /** A batch names its time and its callers, for the trail. Results do not change. */
  namesAuthors: number >= 17,
  /** The state records that an access file protects the cluster. */
  recordsProtection: number >= 18,
  /** An id can be reserved at the address of a member, so that its replacement can start on the same machine. */
  reservesSharedAddresses: number >= 18,
  /** A changeover records the revision of etcd's users, so that any command notices their change during the hold. */
  watchesUsers: number >= 18,
  /** Each replica keeps the target of its relay in the state, for the way back to etcd. */
  keepsRoutes: number >= 18,
  /** A write of `KVService` keeps the lease of its key. */
  keepsLeasesOfTexts: number >= 18,
  /** A write of `KVService` raises the limit of the history, as one of the etcd API does. */
  keepsHistoryOfTexts: number >= 18,
  /** A replica of `paxos` proposes in its own slots without Prepare (R33). Results do not change. */
  ownsSlots: number >= 18,
  /** Request ids are kept for a minute, and a call that states its start never runs twice; see kept-requests.ts. */
  keepsRequests: number >= 18,
  /** A history that a client has compacted, and that no member keeps, is trimmed before it fills the quota; see parts/limits.ts. */
  trimsBeforeQuota: number >= 19,
  /** No write displaces request ids, because only a replica knows whether their starts have passed; see request-ages.ts. */
  forgetsByCommand: number >= 19,
  /** A late copy of a batch repeats no command of an operator or a member; see batch-order.ts. */
  ordersBatches: number >= 19,
  /** Every replica of `paxos` proposes the batches that its peers submit. Results do not change. */
  submitsBatches: number >= 19,
});
