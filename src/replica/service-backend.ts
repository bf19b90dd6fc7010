import type { CancelSignal } from '../runtime/cancellation.js';
import type { Listeners } from '../runtime/events.js';
import type { MemoryPlan } from '../runtime/memory-plan.js';
import type { PeriodicClock } from '../runtime/sleep.js';
import type { Administration, Login } from '../state/administration.js';
import type { RequestLimits } from '../state/limits.js';
import type { LeaseId } from '../state/mvcc/version.js';
import type { ClusterLimits } from '../state/quotas/quota.js';
import type { ReadView } from '../state/reads/read-view.js';
import type { SavedKeys } from '../state/snapshot/saved-keys.js';
import type { StateView } from '../state/snapshot/writer.js';
import type { Membership } from '../replicated-log/membership.js';
import type { Trail } from '../trail/trail.js';
import type { FollowChanges } from './change-follower.js';
import type { Handover } from './engine/handover.js';
import type { DiskHealth } from './health/disk-health.js';
import type { UpgradePhase } from './membership/closed-phase.js';
import type { HelloProtocol } from './membership/handshake.js';
import type { MemberOperations } from './membership/operations.js';
import type { Upgrade } from './membership/state-version.js';
import type { RequestQueue } from './queue/request-queue.js';
import type { LocalGroup } from './shards/local-group.js';
import type { TransferChunk } from './snapshots/transfer.js';
import type { ReplicaStatus } from './status.js';
import type { Frontend } from './requests/proposal.js';

export interface BackendIdentity {
  readonly clusterId: string;
  /** That of group 1, in a cluster with shards. */
  readonly rootClusterId?: string | undefined;
  readonly replica: number;
  /** Round of the leader's ballot; 1 without a leader. */
  readonly round: number;
}

/** What limits the growth of the state, as far as one replica knows. */
export interface Space {
  /** Undefined for `primary-backup`. */
  readonly limits: ClusterLimits | undefined;
  readonly members: readonly number[];
  /** The members whose disks are full. */
  readonly fullDisks: readonly number[];
}

/** Reads the keys of all groups at one revision. @throws CallError */
export type ReadAllGroups = (signal: CancelSignal) => Promise<SavedKeys>;

/** What backups need from the other groups. The API provides it, because it has the links to them. */
export interface AllGroups {
  readonly readAll: ReadAllGroups;
  readonly followChanges: FollowChanges;
}

/** The part of a replica that the API uses, for every engine. */
export interface ServiceBackend {
  /** The same replica with its further members; undefined for `primary-backup`. */
  readonly voting: VotingBackend | undefined;
  readonly frontend: Frontend;
  readonly queue: RequestQueue;
  readonly memoryPlan: MemoryPlan;
  /**
   * The state in chunks; includes every write that completed before this call.
   * @param readAll undefined if the API offers no shards
   * @throws LogError
   */
  save(signal: CancelSignal, readAll: ReadAllGroups | undefined): AsyncIterable<TransferChunk>;
  /** Cheap, unlike `status`. */
  readonly identity: BackendIdentity;
  /** The local state, which can be behind that of the cluster. */
  view(): ReadView;
  /** That of `view()`, which every call needs. */
  readonly administration: Administration;
  /** Emits in the turn in which the state has changed. */
  readonly stateChanged: Listeners<[]>;
  /** What is left of a lease by the clock of this replica; undefined if it knows no such lease. */
  leaseRemainingMs(id: LeaseId): number | undefined;
  /** Whether writes can be agreed on, as far as this replica knows. Needs no leader if the engine has none. */
  readonly hasLeader: boolean;
  /** Time without heartbeats after which a new leader is elected. */
  readonly electionTimeoutMs: number;
  /** The address of the leader for clients, if that is another server, to which this one passes requests on. */
  readonly leaderAddress: string | undefined;
  /** Hash of the addresses of all members for clients, as far as they are known; 0 if clients cannot ask for them. */
  readonly membersHash: number;
  readonly space: Space;
  readonly requestLimits: RequestLimits;
  /** Reported by the health service. */
  readonly serving: boolean;
  status(): ReplicaStatus;
}

/** A replica of `paxos` or `omnipaxos`. Only these have the etcd API, stored users, shards, and members that the log changes. */
export interface VotingBackend extends ServiceBackend {
  /** As `save`, for other formats. */
  stateToSave(signal: CancelSignal): Promise<StateView>;
  /** As `stateToSave`, but possibly without acknowledged writes, which it logs. Undefined if the replica has no usable state. */
  localStateToSave(): StateView | undefined;
  /** False while a new member, or one that has lost its state, has less than the cluster had then. */
  readonly hasState: boolean;
  /** Undefined without a data directory. */
  readonly stateFile: { defragment(): Promise<void> } | undefined;
  /** Undefined unless the replica keeps one. */
  readonly trail: Trail | undefined;
  readonly phase: UpgradePhase;
  readonly sleep: PeriodicClock;
  readonly space: Space & { readonly limits: ClusterLimits };
  readonly group: LocalGroup;
  readonly diskHealth: Pick<DiskHealth, 'isHanging' | 'waitMs'>;
  readonly loggedIn: Listeners<[Login]>;
  readonly handover: Pick<Handover, 'moveTo'>;
  readonly upgrade: Pick<Upgrade, 'finish'>;
  readonly helloProtocol: Pick<HelloProtocol, 'lastHello' | 'exchanged'>;
  readonly membership: Membership;
  readonly memberOperations: Pick<
    MemberOperations,
    'change' | 'promote' | 'begin' | 'announce' | 'reserve' | 'setPolicy'
  >;
}
