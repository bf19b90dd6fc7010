import type { KeyValueStateMachine } from '../state/machine.js';
import { hasAlarm } from '../state/quotas/quota.js';
import type { Incarnation, ReplicaId, Slot } from '../replicated-log/ids.js';
import {
  isSettled,
  joiningReplicas,
  latestEpoch,
  leavingReplicas,
  type Membership,
} from '../replicated-log/membership.js';
import type { PeerRegistry, RefusalCause } from '../replicated-log/peer-registry.js';
import type { LogStatus, ReplicatedLog } from '../replicated-log/replicated-log.js';
import type { DataDirectory } from './directory/data-directory.js';
import type { DigestChecks } from './health/divergence.js';
import type { AnyEngineName, EngineName, LeaderStatus, SlowMemberStatus } from './engine/engine.js';
import type { Checkpoint, HelloProtocol } from './membership/handshake.js';

export interface PeerStatus {
  readonly id: ReplicaId;
  /** The address for clients; undefined until the peer has sent it. */
  readonly address: string | undefined;
  /** The address for the other replicas. */
  readonly peerAddress: string;
  /** All its URLs for the other replicas; absent if it has only `peerAddress`. */
  readonly peerUrls?: readonly string[];
  readonly incarnation: Incarnation | undefined;
  readonly doneThrough: Slot | undefined;
  readonly reach: Slot | undefined;
  readonly applied: Slot | undefined;
  /** Undefined for the replica itself and for a peer without contact since the start. */
  readonly lastHeardMsAgo: number | undefined;
  /** Whether it counts as reached; true for the replica itself. */
  readonly inContact: boolean;
  readonly refusal: string;
  /** The address and the cause, if its messages arrive but calls to it keep failing; otherwise empty. */
  readonly unreachableReason: string;
  /** The likely cause if a majority of the voters finds the replica slow. */
  readonly slowCause?: string | undefined;
  /** Present if it is in contact, but has lacked a slot of this replica for longer than usual: that time. */
  readonly behindMs?: number | undefined;
  /** True if it has stopped because its state differs from that of a majority, until it starts again. */
  readonly diverged?: boolean | undefined;
}

/** The members that decide; all others are learners. */
export interface VotersStatus {
  /** Number of changes of the voters so far. */
  readonly epoch: number;
  /** The first slot that they decide. */
  readonly firstSlot: Slot;
  readonly ids: readonly ReplicaId[];
  /** Whether the last change has ended. */
  readonly isSettled: boolean;
  /** Former voters, which are needed with their disks until the change has ended (R18). */
  readonly leaving: readonly ReplicaId[];
  /** Those of `ids` that the change under way adds. They are listed as learners until it has ended. */
  readonly joining: readonly ReplicaId[];
  /** Id of the next replica that joins. */
  readonly nextId: number;
  /** Silence after which a learner replaces a voter; 0 for never. */
  readonly replaceAfterMs: number;
}

export interface StorageStatus {
  /** Number of starts of a replica on this directory. */
  readonly bootCounter: number;
  /** The last synced log sequence number. */
  readonly durableLsn: number;
  /** Size of the log's segments on disk. */
  readonly logBytes: number;
  /** The last slot of the newest durable snapshot, or of the state file. */
  readonly snapshotThrough: Slot | undefined;
  readonly snapshotBytes: number;
  /** False while the disk is full. */
  readonly hasSpace: boolean;
}

/** The status of one replica, from its local state alone. */
export interface ReplicaStatus {
  /** 0 for a primary/backup server without an id. */
  readonly id: number;
  /** The address for clients. */
  readonly address: string;
  /** The address for the other replicas. */
  readonly peerAddress: string;
  readonly engine: AnyEngineName;
  /** For primary/backup, the incarnation of the view service; empty before the first view. */
  readonly clusterId: string;
  /** Names the sequence of revisions. Absent before the first session or write, and in groups other than group 1. */
  readonly historyId?: string | undefined;
  /** Of the history from which the cluster was restored, if that is known. */
  readonly parentHistoryId?: string | undefined;
  readonly incarnation: string;
  readonly serving: boolean;
  readonly log: LogStatus;
  /** Undefined if the engine has no leader. */
  readonly leader: LeaderStatus | undefined;
  readonly openSessions: number;
  readonly repliesBytes: number;
  /** The cluster has issued the session ids from here to `nextClientId`; 0 before it added a random offset. */
  readonly firstClientId: number;
  readonly nextClientId: number;
  readonly keyCount: number;
  readonly stateVersion: number;
  /** Whether the replica keeps the cluster from raising the state version. */
  readonly holdsStateVersion?: boolean | undefined;
  /** The time until the state version rises, if all members keep running. Absent unless it will rise by itself. */
  readonly stateVersionRisesInMs?: number | undefined;
  /** Whether the quota or a client has raised the alarm NOSPACE. */
  readonly hasSpaceAlarm?: boolean | undefined;
  readonly peers: readonly PeerStatus[];
  /** Undefined for an engine whose view service names the servers. */
  readonly voters: VotersStatus | undefined;
  readonly refusals: ReadonlyMap<RefusalCause, number>;
  /** Undefined if the replica runs in memory. */
  readonly storage: StorageStatus | undefined;
  /** The last checkpoint whose digest (hexadecimal) a majority shares (R13). */
  readonly agreedCheckpoint: { readonly slot: Slot; readonly digest: string } | undefined;
  /** Undefined for an engine without checkpoints. */
  readonly digestChecks: DigestChecks | undefined;
  /** Why this replica does not fully participate; empty if it does. */
  readonly trouble: string;
  /** Digest of the current state, in hexadecimal. */
  readonly digest: string;
  /** Undefined for an engine without a view service. */
  readonly view: ViewStatus | undefined;
}

/** The view of a primary/backup server. */
export interface ViewStatus {
  /** The view service's address. */
  readonly viewService: string;
  /** 0 before the first view. */
  readonly viewNumber: number;
  readonly primary: string | undefined;
  readonly backup: string | undefined;
  readonly isAcknowledged: boolean;
  /** The server's role in the view. */
  readonly role: string;
}

export interface StatusSources {
  readonly registry: PeerRegistry;
  readonly state: KeyValueStateMachine;
  readonly engine: EngineName;
  readonly leader: LeaderStatus | undefined;
  readonly slowMembers: readonly SlowMemberStatus[];
  readonly log: Pick<ReplicatedLog<unknown>, 'lastSlot' | 'applied' | 'status'>;
  readonly helloProtocol: Pick<HelloProtocol, 'lastHello' | 'runOf' | 'unreachableReason'>;
  /** Returns 0 for a peer that keeps up. */
  readonly behindMs: (peer: ReplicaId) => number;
  readonly holdsStateVersion: boolean;
  readonly stateVersionRisesInMs: number | undefined;
  readonly serving: boolean;
  readonly inContact: readonly ReplicaId[];
  readonly directory: DataDirectory | undefined;
  readonly agreedCheckpoint: Checkpoint | undefined;
  readonly digestChecks: DigestChecks;
  readonly unavailableReason: string;
}

export function replicaStatus(sources: StatusSources): ReplicaStatus {
  const { registry, state, log, directory, agreedCheckpoint } = sources;
  return {
    id: registry.me,
    address: registry.clientAddresses.get(registry.me) ?? '',
    peerAddress: registry.addressOf(registry.me),
    engine: sources.engine,
    clusterId: registry.clusterId,
    historyId: state.history.id || undefined,
    parentHistoryId: state.history.parentId || undefined,
    incarnation: registry.incarnation,
    serving: sources.serving,
    log: log.status(),
    leader: sources.leader,
    openSessions: state.sessions.size,
    repliesBytes: state.sessions.repliesBytes,
    firstClientId: state.sessions.firstClientId,
    nextClientId: state.sessions.nextClientId,
    keyCount: state.store.size,
    stateVersion: state.stateVersion,
    holdsStateVersion: sources.holdsStateVersion,
    stateVersionRisesInMs: sources.stateVersionRisesInMs,
    hasSpaceAlarm: hasAlarm(state.limits),
    peers: registry.members.map(({ id, address }) => peerStatus(sources, id, address)),
    voters: votersStatus(state.membership),
    refusals: registry.refusals,
    storage: directory && storageStatus(directory),
    agreedCheckpoint: agreedCheckpoint && {
      slot: agreedCheckpoint.slot,
      digest: Buffer.from(agreedCheckpoint.digest).toString('hex'),
    },
    digestChecks: sources.digestChecks,
    trouble: sources.unavailableReason,
    digest: Buffer.from(state.digest()).toString('hex'),
    view: undefined,
  };
}

function votersStatus(membership: Membership): VotersStatus {
  const { number, firstSlot, voters } = latestEpoch(membership);
  const leaving = leavingReplicas(membership);
  return {
    ...{ epoch: number, firstSlot, ids: voters, leaving },
    joining: joiningReplicas(membership),
    isSettled: isSettled(membership),
    nextId: membership.nextId,
    replaceAfterMs: membership.replaceAfterMs ?? 0,
  };
}

function storageStatus({ log, snapshots, stateFiles: { current } }: DataDirectory): StorageStatus {
  const [snapshot] = snapshots.list();
  const isInFile = current !== undefined && current.through >= (snapshot?.through ?? -1);
  const newest = isInFile ? { through: current.through, bytes: current.table.fileBytes } : snapshot;
  return {
    bootCounter: log.bootCounter,
    durableLsn: log.durableLsn,
    logBytes: log.bytes,
    snapshotThrough: newest?.through,
    snapshotBytes: newest?.bytes ?? 0,
    hasSpace: log.hasSpace,
  };
}

function peerStatus(
  { registry, log, helloProtocol, inContact, slowMembers, behindMs }: StatusSources,
  id: ReplicaId,
  peerAddress: string,
): PeerStatus {
  const self = id === registry.me;
  const peer = registry.peer(id);
  const hello = helloProtocol.lastHello(id);
  const peerUrls = registry.urlsOf(id);
  const slowMember = slowMembers.find((member) => member.id === id);
  const lagMs = inContact.includes(id) ? behindMs(id) : 0;
  return {
    id,
    address: registry.clientAddresses.get(id),
    peerAddress,
    ...(peerUrls && { peerUrls }),
    incarnation: self ? registry.incarnation : peer.incarnation,
    doneThrough: registry.watermarks.throughOf(id),
    reach: self ? log.lastSlot : hello?.lastSlot,
    applied: self ? log.applied : hello?.applied,
    lastHeardMsAgo: peer.lastContactMsAgo,
    inContact: inContact.includes(id),
    refusal: peer.refusal,
    unreachableReason: helloProtocol.unreachableReason(id),
    ...(slowMember && { slowCause: slowMember.cause }),
    ...(lagMs > 0 && { behindMs: lagMs }),
    ...(helloProtocol.runOf(id)?.hasDiverged === true && { diverged: true }),
  };
}
