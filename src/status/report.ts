/** An endpoint in `status --json`. Slots are null if there is none yet. */
export type EndpointStatus = ReachableStatus | UnreachableStatus;

export interface ReachableStatus extends ReplicaReport {
  readonly endpoint: string;
  readonly reachable: true;
}

export interface UnreachableStatus {
  readonly endpoint: string;
  readonly reachable: false;
  readonly problem: string;
}

export interface ReplicaReport {
  /** 0 for a primary/backup server without an id. */
  readonly id: number;
  /** The address for clients. */
  readonly address: string;
  /** The address for the other replicas. */
  readonly peerAddress: string;
  /** Whether the replica has had recent contact with a majority. */
  readonly serving: boolean;
  readonly engine: string;
  readonly clusterId: string;
  readonly incarnation: string;
  readonly version: string;
  readonly min: number;
  readonly max: number | null;
  readonly applied: number | null;
  readonly floor: number;
  /** Number of consensus instances in memory. */
  readonly held: number;
  /** Number of open sessions. */
  readonly sessions: number;
  readonly repliesBytes: number;
  readonly nextClientId: number;
  readonly queuedCommands: number;
  readonly queuedBytes: number;
  readonly keys: number;
  readonly stateVersion: number;
  /** All members, the replica itself included. */
  readonly peers: readonly PeerReport[];
  /** Numbers of rejected peer messages, by cause. */
  readonly refusals: RefusalReport;
  /** Null in memory. */
  readonly storage: StorageReport | null;
  /** The last checkpoint whose digest a majority shares; null before the first. */
  readonly agreedCheckpoint: CheckpointReport | null;
  /** The reason if the replica is not fully available; otherwise empty. */
  readonly trouble: string;
  /** Null for an engine without leaders. */
  readonly leader: LeaderReport | null;
  /** Null for an engine without a view service. */
  readonly view: ServerViewReport | null;
  /** Null for an engine without voters. */
  readonly voters: VotersReport | null;
  /** Hexadecimal digest of the state after the last applied slot. */
  readonly digest: string;
}

/** The members that decide; all others are learners. */
export interface VotersReport {
  /** Number of changes of the voters so far. */
  readonly epoch: number;
  /** First slot that they decide. */
  readonly firstSlot: number;
  readonly ids: readonly number[];
  /** Whether the last change has ended. */
  readonly settled: boolean;
  /** Former voters, which are needed with their disks until the change has ended. */
  readonly leaving: readonly number[];
  /** Id of the next replica that joins. */
  readonly nextId: number;
  /** Silence after which a learner replaces a voter; 0 for never. */
  readonly replaceAfterMs: number;
}

export interface LeaderReport {
  /** The leader as seen by this replica; null if unknown. */
  readonly id: number | null;
  /** The leader's ballot as "round.replica". */
  readonly ballot: string;
  /** The state of this replica under the leader. */
  readonly phase: string;
  /** Number of heartbeats received after the end of their round, since the start. */
  readonly lateHeartbeats: number;
  /** The longest delay of a timer in this process. */
  readonly longestStallMs: number;
}

/** The view as seen by a primary/backup server. */
export interface ServerViewReport {
  /** Address of the view service. */
  readonly viewService: string;
  /** 0 before the first view. */
  readonly viewNumber: number;
  /** Null before the first view. */
  readonly primary: string | null;
  /** Null without a backup. */
  readonly backup: string | null;
  /** Whether the primary has acknowledged the view, according to the last ping reply. */
  readonly acknowledged: boolean;
  /** The role of the server in the view. */
  readonly role: string;
}

export interface StorageReport {
  /** Number of starts with this directory. */
  readonly bootCounter: number;
  /** End of the synced log. */
  readonly durableLsn: number;
  readonly logBytes: number;
  /** Last slot of the newest durable snapshot; null without one. */
  readonly snapshotThrough: number | null;
  readonly snapshotBytes: number;
  /** False while the disk is full. */
  readonly hasSpace: boolean;
}

export interface CheckpointReport {
  readonly slot: number;
  /** Hexadecimal. */
  readonly digest: string;
}

export interface PeerReport {
  readonly id: number;
  /** The address for the other replicas. */
  readonly peerAddress: string;
  /** The address for clients. Null until the peer has sent a message, like the fields below. */
  readonly address: string | null;
  readonly incarnation: string | null;
  readonly doneThrough: number | null;
  readonly reach: number | null;
  readonly applied: number | null;
  /** Also null for the replica itself. */
  readonly lastHeardMsAgo: number | null;
  /** Whether a message has arrived within two Hello intervals; true for the replica itself. */
  readonly inContact: boolean;
  /** The reason if the last message from or to this peer was rejected; otherwise empty. */
  readonly refusal: string;
}

export interface RefusalReport {
  readonly garbled: number;
  readonly wrongCluster: number;
  readonly wrongReceiver: number;
  readonly unknownSender: number;
  readonly changedIncarnation: number;
  readonly differentIdentity: number;
}
