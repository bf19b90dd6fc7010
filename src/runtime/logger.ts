export type LogFields = Readonly<Record<string, unknown>>;

/** Ids of log events. Programs match on these; message texts may change. */
export type LogEvent =
  | 'starting'
  | 'listening'
  | 'join-delayed'
  | 'member-published'
  | 'serving'
  | 'not-serving'
  | 'request-malformed'
  | 'connection-limit-reached'
  | 'handler-failed'
  | 'state-file-created'
  | 'state-file-copied'
  | 'state-file-unusable'
  | 'state-file-unsupported'
  | 'state-scrubbed'
  | 'address-space-low'
  | 'memory-low'
  | 'files-beside-member'
  | 'etcd-data-ignored'
  | 'files-moved'
  | 'files-not-moved'
  | 'new-cluster-forced'
  | 'force-new-cluster-ignored'
  | 'snapshot-progress'
  | 'backup-saved'
  | 'backup-failed'
  | 'backup-lost'
  | 'backup-hangs'
  | 'backup-responds'
  | 'disk-hangs'
  | 'disk-responds'
  | 'archive-failed'
  | 'archive-gap'
  | 'etcd-flags-ignored'
  | 'etcd-settings-unknown'
  | 'etcd-v2-unavailable'
  | 'peer-trust-wide'
  | 'peer-services-open'
  | 'listener-insecure'
  | 'notify-failed'
  | 'traces-dropped'
  | 'trace-variable-ignored'
  | 'leases-not-exported'
  | 'peer-message-refused'
  | 'replica-stopped'
  | 'replica-suspended'
  | 'state-diverged'
  | 'state-version-raised'
  | 'limits-changed'
  | 'no-space-alarm'
  | 'quota-missing'
  | 'voters-changed'
  | 'shards-balanced'
  | 'shard-moved'
  | 'shard-move-cancelled'
  | 'shard-move-ended'
  | 'shard-task-failed'
  | 'group-removed'
  | 'group-replaced'
  | 'divergence-undecided'
  | 'snapshot-written'
  | 'snapshot-fetched'
  | 'snapshot-installed'
  | 'snapshot-may-be-stale'
  | 'snapshot-unusable'
  | 'snapshot-transfer-failed'
  | 'snapshot-uses-reserve'
  | 'backlog-applied'
  | 'backlog-dropped'
  | 'log-truncation-no-space'
  | 'view-changed'
  | 'view-unavailable'
  | 'role-unavailable'
  | 'view-service-unreachable'
  | 'backup-ready'
  | 'access-changed'
  | 'access-file-invalid'
  | 'certificate-expires'
  | 'certificates-renewed'
  | 'certificate-not-yet-valid'
  | 'certificates-unusable'
  | 'tls-handshake-failed';

/** Receives log events. Keys and values of clients appear at no level above trace. */
export interface Logger {
  /** @param event also names of protocol steps, which simulations observe */
  debug(event: string, message: string, fields?: LogFields): void;
  info(event: LogEvent, message: string, fields?: LogFields): void;
  warn(event: LogEvent, message: string, fields?: LogFields): void;
  error(event: LogEvent, message: string, fields?: LogFields): void;
}

/** The method of a level that is off. A caller that finds it in a logger need not describe its events. */
export const ignore = (): void => undefined;

export const silentLogger: Logger = { debug: ignore, info: ignore, warn: ignore, error: ignore };
