import type { HistoryLimits } from '../state/mvcc/history.js';
import type { ProtectionGaps } from '../state/protection.js';
import type { KeptRequestLimits, SessionParameters } from '../state/limits.js';
import type { ApplyObserver } from '../state/machine.js';
import type { Incarnation, ReplicaId } from '../replicated-log/ids.js';
import type { Member, PeerRegistry } from '../replicated-log/peer-registry.js';
import type { PeerUrlSettings } from '../replicated-log/peer-urls.js';
import type { Clock } from '../runtime/clock.js';
import type { Logger } from '../runtime/logger.js';
import type { Random } from '../runtime/random.js';
import type { Sleep } from '../runtime/sleep.js';
import type { SliceLimits } from '../runtime/time-slices.js';
import type { TrailSettings } from '../trail/trail.js';
import type { DataDirectory } from './directory/data-directory.js';
import type { Engine, EngineFactory, RecoveredEngine } from './engine/engine.js';
import type { HelloLink, LimitsProposal, MemberListing } from './membership/handshake.js';
import type { RenewalLink } from './leases/pending-renewals.js';
import type { ReadPath } from './requests/frontend.js';
import type { LogLimits } from './snapshots/compactor.js';
import type { SnapshotLink } from './snapshots/transfer.js';
import type { LogObserver } from '../replicated-log/observer.js';
import type { CommitObserver } from './state-file/keeper.js';

/** Peer calls that do not depend on the engine. */
export type CommonLink = HelloLink & SnapshotLink & RenewalLink;

/** All peer calls, those of the engine included. */
export type ReplicaLink<Link> = Link & CommonLink;

/** Which member of which cluster a replica is, and what its operator has chosen. */
interface MemberSettings extends ProtectionGaps {
  /** The voters before the first change, the same on all replicas. */
  readonly members: readonly Member[];
  /** The members when this replica joined, itself included; default: `members`. */
  readonly knownMembers?: readonly Member[];
  readonly me: ReplicaId;
  /** Cluster id and incarnation come from the data directory, if there is one. */
  readonly clusterId: string;
  readonly incarnation: Incarnation;
  readonly sessionParameters: SessionParameters;
  /** For a replica in memory that has joined: the state version before slot 0. Default: that of the directory, else the latest. */
  readonly initialStateVersion?: number;
  /** Keeps the cluster at its current state version, so that older software can still run it. Default false. */
  readonly holdStateVersion?: boolean;
  /** The time from the upgrade of the last member to the raise of the state version. Default: a day. */
  readonly upgradeWaitMs?: number;
  /** Former peers do not stop a lone founder (R27). Default false. */
  readonly keepCluster?: boolean;
  /** At its first start, a lone founder waits for calls of former peers before it serves. Default false. */
  readonly listensFirst?: boolean;
  /** Whether the replica runs with `--auto-join`, so that a cluster of one member is still forming. */
  readonly hasSeat?: boolean;
  /** See `RegisteredReplica.loneClusterId`. */
  readonly loneClusterId?: string | undefined;
  readonly listing?: MemberListing | undefined;
  readonly peerUrls?: PeerUrlSettings | undefined;
  /** Discard the state on disk and fetch it from a peer. Votes are kept. */
  readonly rebuild: boolean;
  readonly reads: ReadPath;
}

/** What the process, or the simulator, provides to a replica, and how it observes the replica. */
interface Environment {
  /** Undefined if the replica runs in memory. */
  readonly directory: DataDirectory | undefined;
  /** It needs `directory` and `unixTimeMs`. Default: no trail. */
  readonly trail?: TrailSettings | undefined;
  /** Of the machine or container. Default: no limit. */
  readonly memoryBytes?: number | undefined;
  readonly clock: Clock;
  /** Lets other periodic work sleep with the replica. Default: one of its own. */
  readonly sleep?: Sleep | undefined;
  /** Only for the trail. Without it, the batches of this replica name no authors. */
  readonly unixTimeMs?: () => number;
  readonly random: Random;
  readonly logger: Logger;
  readonly observer?: LogObserver | undefined;
  readonly commitObserver?: CommitObserver | undefined;
  /** Called at named points; tests crash the process there. */
  readonly trace?: (event: string) => void;
  /** Returns a problem of the process, for the status. It does not keep the replica from serving. Empty if there is none. */
  readonly warning?: () => string;
  /** Called when this replica closes itself after a fatal error. */
  readonly onFailure: (error: unknown) => void;
}

/** The sizes and times that a replica keeps to. */
interface ReplicaLimits {
  /** Without it, the replica proposes no limits. */
  readonly proposedLimits?: LimitsProposal | undefined;
  readonly logLimits: LogLimits;
  /** A larger state moves to a state file. Default 32 MiB. */
  readonly stateMemoryBytes?: number | undefined;
  /** Interval between Hellos. A replica stops serving if it has had no contact with a majority for two intervals. */
  readonly helloIntervalMs: number;
  /** Timeout of a request to a peer. */
  readonly roundTimeoutMs: number;
  /** Time without heartbeats after which a new leader is elected; ignored by engines without a leader. */
  readonly electionTimeoutMs: number;
}

/** Tests replace these constants, so that small and short runs reach rare cases. */
export interface TestOverrides {
  /** The latest state version that earlier software applies. */
  readonly maximumStateVersion?: number;
  /** Smaller limits of the store's history. */
  readonly historyLimits?: HistoryLimits;
  /** A smaller limit of the history once the versioned store is used. */
  readonly usedHistoryLimitBytes?: number;
  readonly keptRequestLimits?: KeptRequestLimits | undefined;
  /** Fewer fragments in each chunk of a snapshot. */
  readonly chunkLimitFragments?: number | undefined;
  /** Smaller pieces of a move between groups. */
  readonly pieceBytes?: number | undefined;
  /** An earlier purge of the keys that have moved away. */
  readonly purgeDelayMs?: number | undefined;
  /** A smaller limit of the log that waits for the disk. */
  readonly diskQueueBytes?: number | undefined;
  /** Smaller slices of applying. */
  readonly sliceLimits?: SliceLimits | undefined;
  /** A shorter distance from a change of the members to its first slot. */
  readonly changeDistanceSlots?: number;
  /** See `KeyValueStateOptions`. */
  readonly slotLimitBytes?: number | undefined;
  /** Replicas compare state digests at this interval (R13); default 1,024. All replicas need the same value. */
  readonly checkpointIntervalSlots?: number;
  readonly onApplied?: ApplyObserver;
}

/** Replica options that do not depend on the engine. */
export interface ReplicaSettings extends MemberSettings, Environment, ReplicaLimits {
  readonly overrides?: TestOverrides;
}

export interface ReplicaOptions<
  Link extends object,
  Recovered extends RecoveredEngine,
  Opened extends Engine,
> extends ReplicaSettings {
  readonly engine: EngineFactory<Link, Recovered, Opened>;
  /** Creates the calls to a peer; `registry` supplies their headers. */
  readonly link: (peer: Member, registry: PeerRegistry) => ReplicaLink<Link>;
}
