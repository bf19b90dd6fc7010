import type { Result } from '../state/operation.js';
import type { ReceivedRequest } from '../state/codec/wire.js';
import type { VersionedStore } from '../state/mvcc/store.js';
import type { LeaseId } from '../state/mvcc/version.js';
import type { CancelSignal } from '../runtime/cancellation.js';
import type { Listeners } from '../runtime/events.js';
import type { MemberOperations } from './membership/operations.js';
import type { TransferChunk } from './snapshots/transfer.js';
import type { ReplicaStatus } from './status.js';

export interface BackendIdentity {
  readonly clusterId: string;
  readonly replica: number;
  /** Round of the leader's ballot; 1 without a leader. */
  readonly round: number;
}

/** The part of a replica that the client-facing gRPC services use, for every engine. */
export interface ServiceBackend {
  /**
   * Executes a client request.
   * @param clusterId the cluster that the client uses; undefined accepts any
   * @param client identifies the client, for instance its connection. While too many requests run, clients take turns. Default: the
   * signal
   * @throws CallError
   */
  execute(
    request: ReceivedRequest,
    signal: CancelSignal,
    clusterId?: string,
    client?: object,
  ): Promise<Result>;
  /** The state in chunks; includes every write that completed before this call. @throws LogError */
  save(signal: CancelSignal): AsyncIterable<TransferChunk>;
  /** Cheap, unlike `status`. */
  readonly identity: BackendIdentity;
  /** The versioned store. Undefined as long as the cluster, or its engine, has none. */
  readonly versions: VersionedStore | undefined;
  /** Emits in the turn in which `versions` may have changed. Another store can have taken its place. */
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
  /** Changes the members. Undefined for an engine whose view service names the servers. */
  readonly memberOperations: Pick<MemberOperations, 'change' | 'announce' | 'setPolicy'> | undefined;
  /** Reported by the health service. */
  readonly serving: boolean;
  status(): ReplicaStatus;
}
