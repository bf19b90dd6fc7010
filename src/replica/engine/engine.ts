import type { BatchTime } from '../../replicated-log/batch.js';
import type { Result } from '../../state/operation.js';
import type { Ballot } from '../../replicated-log/ballot.js';
import type { ReplicaId, Slot } from '../../replicated-log/ids.js';
import type { PeerRegistry } from '../../replicated-log/peer-registry.js';
import type { ReplicatedLog } from '../../replicated-log/replicated-log.js';
import type { CommandChecker, StateMachine } from '../../replicated-log/state-machine.js';
import type { VoteGuard } from '../../replicated-log/vote-guard.js';
import type { Clock } from '../../runtime/clock.js';
import type { Trace } from '../../runtime/events.js';
import type { Random } from '../../runtime/random.js';
import type { Sleep } from '../../runtime/sleep.js';
import type { SliceLimits } from '../../runtime/time-slices.js';
import type { Journal } from '../../storage/journal.js';
import type { LogRecord } from '../../storage/wal/record.js';
import type { RecoveredLog } from '../../storage/wal/write-ahead-log.js';
import type { LogObserver } from '../../replicated-log/observer.js';

/** Consensus engines: replicas vote and persist their votes. */
export type EngineName = 'paxos' | 'omnipaxos';

/** All replication protocols. Primary/backup has no votes, so it does not implement `Engine`. */
export type AnyEngineName = EngineName | 'primary-backup';

/** The leader as this replica sees it. */
export interface LeaderStatus {
  /** Undefined if there is no leader. */
  readonly replica: ReplicaId | undefined;
  /** The leader's ballot; undefined if there is no leader. */
  readonly ballot: Ballot | undefined;
  /** This replica's protocol phase, as named by the engine. */
  readonly phase: string;
  /** Heartbeats that arrived after their round, since the start. */
  readonly lateHeartbeats: number;
  /** The longest delay of a timer in this process: how long the event loop was blocked. */
  readonly longestStallMs: number;
}

export interface SlowMemberStatus {
  readonly id: ReplicaId;
  /** The likely cause, as named by the engine. */
  readonly cause: string;
}

/** A running consensus engine. Closing its log closes the engine. */
export interface Engine {
  readonly log: ReplicatedLog<Result>;
  /** Undefined if this engine has no leaders. */
  readonly leader: LeaderStatus | undefined;
  /** The voters that respond much later than a majority does. Absent if the engine does not measure that. */
  readonly slowMembers?: readonly SlowMemberStatus[];
  /** Whether the engine accepts client requests or can redirect them to the leader. */
  readonly isReady: boolean;
  /** Whether all peers respond, and the whole log is applied. Absent if the engine cannot sleep. */
  readonly isSettled?: boolean;
  /** Why the engine does not vote; empty if it does. */
  readonly unavailableReason: string;
  /** Applies the recovered log. Called before the replica sends any message. */
  replay(): Promise<void>;
  /** Starts the protocol. Called after the hello protocol has started. */
  start(): void;
  /** Claims the leadership if this replica could lead. Absent if the engine has no leaders. */
  takeOver?(): void;
  /**
   * Records to append and sync again before old segments are deleted (R5); undefined if no segment may be deleted yet.
   * The caller appends them in the same turn.
   */
  liveRecords(): readonly LogRecord[] | undefined;
}

/** An engine's state recovered from disk. */
export interface RecoveredEngine {
  /** The state through this slot is not on disk and must be fetched from a peer; undefined if the disk has all of it. */
  readonly missingThrough: Slot | undefined;
}

/** What a log holds for a slot. */
export type StoredValue =
  | { readonly kind: 'decided'; readonly value: Uint8Array }
  | {
      readonly kind: 'vote';
      readonly value: Uint8Array;
      readonly ballot: Ballot | undefined;
      /** Whether the vote is for a no-op that was requested without knowing if another replica proposes in the slot (R33). */
      readonly isSkip?: boolean;
    };

/** What a replica may take on while it waits for its disk. */
export interface DiskAllowance {
  readonly mayLead: boolean;
  /** Whether a leader may append entries. */
  readonly mayPropose: boolean;
  /** Whether the replica may store the entries of others. */
  readonly mayAccept: boolean;
}

export interface EngineOptions<Link, Recovered> {
  readonly registry: PeerRegistry;
  readonly links: ReadonlyMap<ReplicaId, Link>;
  /** Discards the records if the replica runs in memory. */
  readonly journal: Journal<LogRecord>;
  /** Undefined if the replica runs in memory. */
  readonly recovered: Recovered | undefined;
  /** The last slot included in the snapshot that the state machine was loaded from. */
  readonly loadedThrough: Slot | undefined;
  readonly stateMachine: StateMachine<Result> & CommandChecker;
  /** Default: everything. */
  readonly disk?: DiskAllowance;
  /** Whether followers may decide with the vote of their leader (R28). Default: no. */
  readonly mayReportVotes?: () => boolean;
  /** Whether a replica of `paxos` may propose in its own slots without Prepare (R33). Default: slots have no owners. */
  readonly mayClaimSlots?: () => boolean;
  /** Whether a replica of `paxos` may leave a batch to a peer. Default: no. */
  readonly maySubmit?: () => boolean;
  /** Blocks votes until this replica is admitted (R11). */
  readonly voteGuard: VoteGuard;
  readonly clock: Clock;
  /** An engine that has `isSettled` wakes it for all of its work. */
  readonly sleep?: Sleep;
  readonly random: Random;
  /** Timeout of a request to a peer. */
  readonly roundTimeoutMs: number;
  /** Time without heartbeats after which a new leader is elected; ignored by engines without a leader. */
  readonly electionTimeoutMs: number;
  /** A replica that waits for a state can truncate nothing, so it accepts no entries beyond this size until it has one. */
  readonly statelessLogBytes?: number | undefined;
  /** Called when this replica needs slots that `peer` has compacted; the log of `peer` starts at `firstSlot`. */
  readonly onSnapshotRequired: (peer: ReplicaId, firstSlot: Slot) => void;
  readonly trace: Trace;
  /** False if `trace` discards all events, so that the engine need not describe them. */
  readonly isTraced?: boolean;
  readonly observer?: LogObserver | undefined;
  readonly batchTime?: BatchTime | undefined;
  /** For tests: smaller slices of applying. */
  readonly sliceLimits?: SliceLimits | undefined;
  /** Called after an invariant violation, a journal failure or a failed apply. The engine is closed then. */
  readonly fatal: (error: unknown) => void;
}

/**
 * Recovers and opens one kind of engine.
 *
 * `Link` sends the engine's messages to a peer, `Recovered` is its state from disk, `Opened` the running engine.
 */
export interface EngineFactory<
  Link extends object,
  Recovered extends RecoveredEngine,
  Opened extends Engine,
> {
  readonly name: EngineName;
  /**
   * Rebuilds the engine's state from the log.
   * @param coveredThrough the last slot included in the newest local snapshot
   * @throws Error if the log has records of another engine
   */
  recover(
    log: Pick<RecoveredLog, 'records' | 'hardState' | 'damage'>,
    coveredThrough: Slot | undefined,
  ): Recovered;
  /** Returns the decisions and votes in a log that no replica uses, by slot; those through `coveredThrough` may be missing. */
  storedValues(
    log: Pick<RecoveredLog, 'records' | 'hardState' | 'damage'>,
    coveredThrough: Slot | undefined,
  ): ReadonlyMap<Slot, StoredValue>;
  /** Opens an engine that sends nothing before `start`, except responses. */
  open(options: EngineOptions<Link, Recovered>): Opened;
}
