import type { Interceptor } from '@grpc/grpc-js';
import type { EngineName } from '../replica/engine/engine.js';
import type { ReadPath } from '../replica/requests/frontend.js';
import type { Logger } from '../runtime/logger.js';
import type { SessionParameters } from '../state/limits.js';
import type { Disk } from '../storage/disk.js';
import type { BackupOptions } from '../backup/schedule.js';
import type { ExposureOptions } from './exposure.js';
import type { IncomingCallOptions } from './interceptors/option.js';
import type { MemberOption } from '../bootstrap/members.js';
import type { TracingOptions } from './monitoring/monitoring.js';
import type { TlsOptions } from './tls.js';
import type { TrailOptions } from './trail.js';

/** Options that apply with every engine. */
export interface NodeOptions extends TlsOptions, IncomingCallOptions, ExposureOptions {
  /** File with the rights of clients, which is read again when it changes. Default: every client may do everything. */
  readonly access?: string;
  /** Timeout of a request to a peer; default 1,000. */
  readonly roundTimeoutMs?: number;
  /** Sends traces with OpenTelemetry. Default: off. */
  readonly tracing?: TracingOptions;
  /** Default: silent. */
  readonly logger?: Logger;
  /** For tests: called at named points. */
  readonly trace?: (event: string) => void;
  /** Called when the replica closes itself after a fatal error. */
  readonly onFailure?: (error: unknown) => void;
}

/** Options of a replica that belongs to a cluster from its beginning. */
export interface StartReplicaOptions extends ReplicaProcessOptions {
  /** This replica's own id. */
  readonly id: number;
  /** All members, this replica included, with the addresses at which they reach each other. */
  readonly peers: readonly MemberOption[];
  /** The consensus engine; must be equal on all replicas. Default: that of an existing data directory, else `omnipaxos`. */
  readonly engine?: EngineName;
  /** Default: derived from engine, members and session parameters, so that replicas that differ in these refuse each other. */
  readonly clusterId?: string;
  /** Must be equal on all replicas: part of the cluster's identity. */
  readonly sessionParameters?: SessionParameters;
}

/** Options of a replica that is a cluster by itself, for tests. No other replica can join it. */
export type SingleReplicaOptions = Omit<StartReplicaOptions, 'id' | 'peers'>;

/**
 * Options of a replica that joins a running cluster, and gets an id there. It begins as a learner. With a data directory that has joined
 * before, it continues.
 */
export interface JoinClusterOptions extends ReplicaProcessOptions {
  /** Addresses of some members, for the other replicas or for clients. One that runs is enough. */
  readonly join: readonly string[];
  /** The address at which the other replicas reach this one. */
  readonly peerAddress: string;
  /** How long the first start waits for a cluster that does not respond or has no majority. Default: 2 minutes. */
  readonly joinTimeoutMs?: number;
}

/** How the users of the Auth API log in. */
export interface LoginOptions {
  /** As in etcd: `simple`, the default, or `jwt,sign-method=…,priv-key=…,pub-key=…,ttl=…`. Must be equal on all replicas. */
  readonly authToken?: string;
  /** Time without use after which a simple token expires; default 300,000. */
  readonly authTokenTtlMs?: number;
  /** For new passwords, from 4 to 31; default 10. */
  readonly bcryptCost?: number;
}

/** Options of every replica. */
interface ReplicaProcessOptions extends NodeOptions, LoginOptions {
  /** Saves backups on a schedule. Default: none. */
  readonly backups?: BackupOptions;
  /** Records who has changed what. It needs `dataDirectory`. Default: no trail. */
  readonly trail?: TrailOptions;
  /** The address to listen on for peers: `HOST:PORT`, `[V6]:PORT` or `unix:/PATH`. Default: the one at which they reach this replica. */
  readonly peerListen?: string;
  /**
   * The address to listen on for clients. Default: a free port of the host in `peerListen`; see `RunningReplica.address`. Without `tls`,
   * `peerTls` and `access`, the peer address also serves clients, unless this option names another address.
   */
  readonly listen?: string;
  /**
   * The address at which clients reach this replica; other replicas name it to clients when this one leads. Default: `listen`,
   * or if that is a wildcard, its port on the host at which peers reach this replica.
   */
  readonly advertise?: string;
  /** Default 500. */
  readonly helloIntervalMs?: number;
  /** Time without heartbeats after which a new leader is elected, for engines with a leader; default 100. */
  readonly electionTimeoutMs?: number;
  /**
   * Directory for the log and the snapshots; created if missing. Without it, the replica runs in memory and must not be
   * started again with the same id after it has stopped (R1).
   */
  readonly dataDirectory?: string;
  /** Keep the votes, discard the state and fetch it from a peer; needed if the state has diverged. Default false. */
  readonly rebuild?: boolean;
  /**
   * Keeps the cluster that this replica began alone and without data, although former peers know the replica with another data directory.
   * The directory remembers it. Default false.
   */
  readonly keepCluster?: boolean;
  /**
   * Keeps the cluster at its current state version while this replica is a member, until `synod finish-upgrade`, so that an upgrade can be
   * undone. Features of later state versions stay unavailable. Default false: the cluster keeps the version for a day.
   */
  readonly holdStateVersion?: boolean;
  /**
   * The quota that this replica proposes for keys, values and leases; the lowest of all members applies. Negative for none. Default 0: a
   * quota that fits the disk of the smallest member.
   */
  readonly quotaBytes?: number;
  /** Only compactions drop history, as in etcd. One member is enough. By default, the oldest history is also dropped for space. */
  readonly keepHistory?: boolean;
  /** A larger store moves from memory to a state file. Default 32 MiB, or a sixteenth of a smaller heap. */
  readonly stateMemoryBytes?: number;
  /** The largest write of the etcd API, from 1 KiB to 10 MiB; the lowest of all members applies. Default 1.5 MiB. */
  readonly maxRequestBytes?: number;
  /** The most operations in a transaction, up to 65,536; the lowest of all members applies. Default 128. */
  readonly maxTxnOps?: number;
  /** A log larger than either limit is truncated even if a peer is down; default 16,384 slots and 16 MiB of values. */
  readonly logLimitSlots?: number;
  readonly logLimitBytes?: number;
  /** Interval between the progress notifications of an idle watch that asked for them; default 5,000. */
  readonly watchProgressIntervalMs?: number;
  /** Makes reads linearizable by a quorum read barrier or by a log entry; default `barrier`. */
  readonly reads?: ReadPath;
  /** For tests: size of a log segment; default 4 MiB. */
  readonly segmentBytes?: number;
  /** For tests: a lower limit for the history, from 1 MiB; must be equal on all replicas. */
  readonly historyLimitBytes?: number;
  /** For tests: intercepts disk access. */
  readonly wrapDisk?: (disk: Disk) => Disk;
}

export interface StartPrimaryBackupOptions extends NodeOptions {
  /**
   * The address for clients, and the name in views: `HOST:PORT`, `[V6]:PORT` or `unix:/PATH`. Other servers connect to the port
   * 100 above it, or to the socket `PATH.peer`. Without TLS, `access` and other addresses to listen on, this address serves them too.
   */
  readonly address: string;
  /** The address to listen on for clients; default: `address`. */
  readonly listen?: string;
  /** The address to listen on for the other servers; default: derived from `listen` in the same way. */
  readonly peerListen?: string;
  /** The address of the view service. */
  readonly viewService: string;
  /** Shown in the status; default: none. */
  readonly id?: number;
  /** Interval between pings to the view service; default 100. */
  readonly pingIntervalMs?: number;
  /** Must be equal on all servers. */
  readonly sessionParameters?: SessionParameters;
  /** Interceptors for requests to the view service. */
  readonly viewInterceptors?: readonly Interceptor[];
}
