import type { Lease, LeasesView } from '../mvcc/leases.js';
import type { StoreCounters, StoreRevisions, StoreView } from '../mvcc/store.js';
import type { HashedBytes, Version } from '../mvcc/version.js';
import type { Slot } from '../../replicated-log/ids.js';
import type { Membership } from '../../replicated-log/membership.js';
import type { Steps } from '../../runtime/time-slices.js';
import type { RequestFragment } from '../sessions/recent-requests.js';
import type { ReplyFragment } from '../sessions/session-entry.js';
import type { HashedText } from '../../runtime/hashed-text.js';
import type { SessionParameters } from '../limits.js';
import type { ClientId } from '../operation.js';
import type { Owner } from '../auth/owner.js';
import type { KeptView } from '../sessions/kept-requests.js';
import type { ClusterLimits } from '../quotas/quota.js';

/** Limit of an encoded chunk. */
export const chunkLimitBytes = 256 * 1024;

export interface SnapshotHeader {
  readonly formatVersion: number;
  readonly stateVersion: number;
  /** The last slot applied; undefined for the initial state. */
  readonly through: Slot | undefined;
  /** In formats 1 and 2 only the ids are stored. */
  readonly membership: Membership;
  readonly sessionParameters: SessionParameters;
  readonly firstClientId: number;
  readonly nextClientId: number;
  readonly sessionUses: number;
  readonly sessionCount: number;
  /** From format 2 on the number of versions. */
  readonly entryCount: number;
  /** Undefined in format 1. */
  readonly revisions: StoreHeader | undefined;
  /** Absent before format 4. */
  readonly limits?: ClusterLimits | undefined;
  /** The cluster that had the state; absent before state version 10. */
  readonly clusterId?: string | undefined;
}

export type StoreHeader = StoreRevisions & Pick<LeasesView, 'lastRenewal'>;

/** A session, or part of one whose replies do not fit into a chunk. */
export interface SessionFragment {
  readonly id: ClientId;
  readonly acknowledgedThrough: number;
  readonly usedAt: number;
  readonly replies: readonly ReplyFragment[];
  readonly owner?: Owner;
}

/** An entry, or part of one whose value does not fit into a chunk. */
export interface EntryFragment {
  readonly key: HashedText;
  readonly value: HashedText;
}

/** A version, or part of one whose value does not fit into a chunk. */
export interface VersionFragment extends Pick<
  Version,
  'modRevision' | 'index' | 'version' | 'lease' | 'origin'
> {
  readonly key: HashedBytes;
  readonly value: HashedBytes;
  /** Revisions since the creation of the key; 0 in a tombstone. */
  readonly age: number;
}

/** As in `StoreView`: the newest version of each key, or the others. */
export interface VersionsContent {
  readonly kind: 'newest' | 'superseded';
  readonly versions: readonly VersionFragment[];
}

export type ChunkContent =
  | { readonly kind: 'header'; readonly header: SnapshotHeader }
  /** Consecutive bytes of the encoded `Administration`. */
  | { readonly kind: 'administration'; readonly bytes: Uint8Array }
  | { readonly kind: 'sessions'; readonly sessions: readonly SessionFragment[] }
  | { readonly kind: 'requests'; readonly requests: readonly RequestFragment[] }
  | ({ readonly kind: 'kept-requests' } & KeptView)
  | { readonly kind: 'entries'; readonly entries: readonly EntryFragment[] }
  /** See `StoreView.borders`. */
  | { readonly kind: 'borders'; readonly revisions: readonly number[] }
  | { readonly kind: 'leases'; readonly leases: readonly Lease[] }
  | VersionsContent
  /** Leading bytes of the key of the next version, which has only the rest. */
  | { readonly kind: 'key-start'; readonly text: string }
  | { readonly kind: 'footer'; readonly checksum: Uint8Array };

/** The content of a store at one point in the log. */
export interface StoreSnapshot {
  readonly counters: StoreCounters;
  /** Absent before state version 4. */
  readonly versions?: StoreView;
  /** Returns the content in chunks of at most `limit` fragments. */
  chunks(limit: number): Steps<ChunkContent>;
}

export class InvalidSnapshot extends Error {
  constructor(problem: string) {
    super(`the snapshot cannot be used: ${problem}`);
    this.name = 'InvalidSnapshot';
  }
}

/** An intact snapshot of another version of Synod. */
export class UnsupportedSnapshot extends InvalidSnapshot {}
