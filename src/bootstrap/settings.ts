/**
 * The settings of a server, in the order of the help. The key `trailMaxAge` is the flag `--trail-max-age`. From a row follow the flag
 * and its type, its entry in a configuration file and in the schema, its checks, and the option of `synod/server` that it sets, which
 * server/options.ts declares. Every command loads this file, so it has only data.
 */
import { ampleMemory } from '../runtime/memory-plan.js';
import * as defaults from './defaults.js';

export interface SettingValue {
  /** Names one of the parsers in cli/serve/flags.ts. */
  readonly kind: string;
  /** The word for the value in the help, if it is not the kind. */
  readonly label?: string;
  readonly default?: string | number;
  /** The default in the help, if it is not the formatted value. */
  readonly defaultText?: string;
  readonly lowest?: number;
  readonly highest?: number;
  readonly choices?: readonly string[];
}

export interface Setting<Name extends string = string> {
  readonly help: string;
  readonly heading?: string;
  /** Absent for a switch. */
  readonly value?: SettingValue;
  readonly variable?: string;
  /** The option of `synod/server` that gets the value, such as `trail.maxAgeMs`. Without it, the command reads the flag itself. */
  readonly option?: string;
  /** The setting without which this one is refused. */
  readonly needs?: Name;
  readonly conflicts?: readonly Name[];
  /** Why the other engines refuse the setting, and the remedy. */
  readonly votingOnly?: string;
  readonly primaryBackupOnly?: string;
  /** Whether `synod etcd` takes the flag too, in addition to those of etcd. */
  readonly extendsEtcd?: true;
}

const noHistory = 'it keeps no history; omit the flag';
const noEtcdApi = 'it does not serve the etcd API; omit the flag';
const noLog = 'it keeps no log; omit the flag';
const noClusterId = 'the view service identifies the cluster; omit the flag';
const noJoining = 'servers register with the view service; omit the flag';

const seats = { heading: 'Options for automatic membership:' } as const;
const restore = { ...seats, needs: 'restoreFrom' } as const;
const security = { heading: 'Security options:' } as const;
const securityFile = { ...security, value: { kind: 'file' } } as const;
const login = { ...security, votingOnly: 'it has no passwords; omit the flag' } as const;
const backups = {
  heading: 'Backup options:',
  needs: 'backupDir',
  votingOnly: 'it has no scheduled backups; run synod snapshot save instead',
  extendsEtcd: true,
} as const;
const trail = {
  heading: 'Audit trail options:',
  needs: 'trailDir',
  votingOnly: 'it has no audit trail; omit the flag',
  extendsEtcd: true,
} as const;
const primaryBackup = { heading: 'Options for --engine primary-backup:' } as const;

const engines = ['paxos', 'omnipaxos', 'primary-backup'] as const;
const listenAddress = { kind: 'listen', label: 'address' } as const;
const requestLimit = (unit: 'bytes' | 'operations') => ({
  default: defaults.defaultRequestLimits[unit],
  lowest: defaults.lowestRequestLimits[unit],
  highest: defaults.highestRequestLimits[unit],
});

export const settings = {
  id: { help: 'id of this replica; optional with primary-backup', value: { kind: 'id' } },
  peers: {
    help: 'peer addresses of all replicas, including this one: 1=HOST:PORT,2=HOST:PORT,…',
    value: { kind: 'peers', label: 'list' },
    votingOnly: 'the view service lists the servers; use --view-service instead',
  },
  join: {
    help: 'join a running cluster through these comma-separated member addresses, instead of --id and --peers',
    value: { kind: 'addresses' },
    conflicts: ['id', 'peers', 'clusterId', 'engine'],
    votingOnly: 'servers register with the view service; use --view-service instead',
  },
  joinTimeout: {
    help: 'how long the first start with --join waits for the cluster',
    value: { kind: 'duration', default: defaults.defaultJoinTimeoutMs },
    votingOnly: noJoining,
  },
  peerListen: {
    help: "address to listen on for peers; defaults to this replica's address in --peers, or with --join to the --listen port plus 100",
    value: listenAddress,
    option: 'peerListen',
  },
  listen: {
    help: "address to listen on for clients; defaults to this replica's port in --peers minus 100",
    value: listenAddress,
    option: 'listen',
  },
  advertise: {
    help: 'address to advertise to clients; defaults to --listen',
    value: { kind: 'address' },
    option: 'advertise',
    votingOnly: 'a server is identified by its client address; set it with --address instead',
  },
  clusterId: {
    help: 'cluster id, the same on all replicas; by default derived from the engine and the peers',
    value: { kind: 'clusterId', label: 'id' },
    votingOnly: noClusterId,
  },
  engine: {
    help: 'replication engine; an existing data directory keeps its engine',
    value: { kind: 'text', label: 'engine', choices: engines, defaultText: defaults.defaultEngine },
  },
  electionTimeout: {
    help: 'omnipaxos: time without a heartbeat from the leader before an election starts',
    value: { kind: 'duration', default: defaults.defaultElectionTimeoutMs },
    option: 'electionTimeoutMs',
    votingOnly: 'it has no elections; set the failure detection interval with --ping-interval',
  },
  dataDir: {
    help: 'data directory of the replica',
    value: { kind: 'directory', defaultText: 'data-ID' },
    conflicts: ['inMemory'],
    votingOnly: 'it keeps all state in memory; omit the flag',
  },
  inMemory: { help: 'store nothing on disk; a replica can then never restart with the same id' },
  rebuild: {
    help: 'start with a quarantined data directory: keep its votes and fetch the state from peers',
    option: 'rebuild',
    conflicts: ['inMemory'],
    votingOnly: 'it has no data directory to rebuild; omit the flag',
    extendsEtcd: true,
  },
  keepCluster: {
    help: 'keep the cluster that this replica began alone, although its former peers still have another',
    option: 'keepCluster',
    votingOnly: noClusterId,
    extendsEtcd: true,
  },
  holdStateVersion: {
    help: 'keep the way back to the previous release until `synod finish-upgrade`, instead of for a day',
    option: 'holdStateVersion',
    votingOnly: 'it never raises its state version; omit the flag',
    extendsEtcd: true,
  },
  quotaBackendBytes: {
    help: 'maximum size of keys and values, such as 2GiB, or -1 for no quota; the default fits the disk of the smallest member',
    value: { kind: 'quota', label: 'size', defaultText: 'auto' },
    option: 'quotaBytes',
    votingOnly: 'it has no quota; omit the flag',
  },
  keepHistory: {
    help: 'keep all history until a client compacts it, as etcd does, even if it fills the quota',
    option: 'keepHistory',
    votingOnly: noHistory,
  },
  autoCompactionRetention: {
    help: 'compact older history: a duration such as 30m or 72h, or a count with --auto-compaction-mode revision; 0 is off',
    value: { kind: 'text', label: 'amount' },
    votingOnly: noHistory,
  },
  autoCompactionMode: {
    help: 'whether the retention is a duration or a number of revisions',
    value: { kind: 'text', label: 'mode', choices: ['periodic', 'revision'], default: 'periodic' },
    votingOnly: noHistory,
  },
  stateMemoryBytes: {
    help: 'size above which the store moves from memory to a file; auto is at most 32 MiB',
    value: { kind: 'sizeOrAuto', label: 'size', defaultText: 'auto' },
    option: 'stateMemoryBytes',
    votingOnly: 'it keeps its state in memory; omit the flag',
  },
  maxRequestBytes: {
    help: 'maximum size of a write in the etcd API; the lowest of all members applies',
    value: { kind: 'size', ...requestLimit('bytes') },
    option: 'maxRequestBytes',
    votingOnly: noEtcdApi,
  },
  maxTxnOps: {
    help: 'maximum number of operations in a transaction; the lowest of all members applies',
    value: { kind: 'count', ...requestLimit('operations') },
    option: 'maxTxnOps',
    votingOnly: noEtcdApi,
  },
  logLimitSlots: {
    help: 'maximum log slots to retain for a disconnected replica; beyond this it needs a snapshot',
    value: { kind: 'count', default: 16_384, highest: 1_000_000_000 },
    option: 'logLimitSlots',
    votingOnly: noLog,
  },
  logLimitBytes: {
    help: 'maximum log size to retain for a disconnected replica, such as 1048576 or 16MiB',
    value: { kind: 'size', default: ampleMemory.bytesFor('log') },
    option: 'logLimitBytes',
    votingOnly: noLog,
  },
  reads: {
    help: 'how to serve linearizable reads: ask a majority for the read index, or append the read to the log',
    value: { kind: 'text', label: 'path', choices: ['barrier', 'log'], default: 'barrier' },
    option: 'reads',
    votingOnly: 'it has a single read path, through the backup; omit the flag',
  },
  watchProgressNotifyInterval: {
    help: 'interval between the progress notifications of an idle watch that asked for them',
    value: { kind: 'duration', default: defaults.defaultWatchProgressIntervalMs },
    option: 'watchProgressIntervalMs',
    votingOnly: 'it has no watches; omit the flag',
  },
  metricsListen: {
    help: 'also serve the health checks and metrics, and nothing else, on this address without TLS',
    value: listenAddress,
  },
  traceEndpoint: {
    help: 'export traces to this OTLP/HTTP endpoint',
    value: { kind: 'url' },
    variable: 'SYNOD_TRACE_ENDPOINT',
  },
  traceRatio: {
    help: 'fraction of requests without a traceparent header to trace',
    value: { kind: 'ratio', default: defaults.defaultTraceRatio },
    variable: 'SYNOD_TRACE_RATIO',
  },

  autoJoin: {
    ...seats,
    help: 'with an empty directory, replace the former replica at this address, or create the cluster if all --peers are empty',
    conflicts: ['join', 'clusterId', 'inMemory', 'keepCluster'],
    votingOnly: noJoining,
  },
  statefulSet: {
    ...seats,
    help: 'Kubernetes: use only as many of --peers as the annotation synod/members of this StatefulSet says',
    value: { kind: 'text', label: 'name' },
    needs: 'autoJoin',
  },
  serviceAccountDir: {
    ...seats,
    help: 'Kubernetes: the credentials of the pod',
    value: { kind: 'directory', default: '/var/run/secrets/kubernetes.io/serviceaccount' },
  },
  offsiteReport: {
    ...seats,
    help: 'begin an empty cluster only if this file exists and is empty; another program writes into it whether there are backups elsewhere',
    value: { kind: 'file' },
    variable: 'SYNOD_OFFSITE_REPORT',
    needs: 'autoJoin',
  },
  restoreFrom: {
    ...seats,
    help: 'begin a new cluster with this backup or backup directory',
    value: { kind: 'directory', label: 'path' },
    needs: 'autoJoin',
  },
  restoreAt: {
    ...restore,
    help: 'for a backup directory: latest, a time or a revision',
    value: { kind: 'moment' },
  },
  restoreHistory: {
    ...restore,
    help: 'for a backup directory with several histories: one of them',
    value: { kind: 'text', label: 'id' },
  },
  restoreUsers: {
    ...restore,
    help: 'if the archive has a gap in the users: take those of this end',
    value: { kind: 'text', label: 'end', choices: ['earlier', 'later'] },
  },
  restoreDiscard: {
    ...restore,
    help: 'restore although this later cluster has newer backups',
    value: { kind: 'text', label: 'id' },
  },
  restoreIgnoreArchive: {
    ...restore,
    help: 'for a file: restore it although the archive beside it has later writes',
    conflicts: ['restoreAt'],
  },
  restoreOn: {
    ...restore,
    help: 'the entry of --peers that restores; defaults to the one whose archive ends last, or for a file to the first',
    value: { kind: 'id' },
  },

  tlsCert: { ...securityFile, help: 'TLS certificate for client connections, in PEM format' },
  tlsKey: { ...securityFile, help: 'private key for --tls-cert' },
  tlsCa: { ...securityFile, help: 'require client certificates signed by this CA' },
  peerTlsCert: { ...securityFile, help: 'TLS certificate for peer connections' },
  peerTlsKey: { ...securityFile, help: 'private key for --peer-tls-cert' },
  peerTlsCa: { ...securityFile, help: 'CA certificate for verifying peers' },
  insecure: {
    ...security,
    help: 'allow other machines to connect without TLS, or without a certificate',
    option: 'insecure',
  },
  access: {
    ...securityFile,
    help: 'file of users and their permissions; it enables authentication',
    option: 'access',
    extendsEtcd: true,
  },
  authToken: {
    ...login,
    help: 'tokens of users who log in: simple, or jwt,sign-method=…,priv-key=…',
    value: { kind: 'text', label: 'type', default: 'simple' },
    option: 'authToken',
  },
  authTokenTtl: {
    ...login,
    help: 'time without use after which a simple token expires',
    value: { kind: 'duration', default: defaults.defaultTokenTtlMs },
    option: 'authTokenTtlMs',
  },
  bcryptCost: {
    ...login,
    help: 'cost of hashing a new password',
    value: { kind: 'cost', ...defaults.bcryptCosts, default: defaults.bcryptCosts.usual },
    option: 'bcryptCost',
  },

  backupDir: {
    ...backups,
    help: 'save backups to this directory on a schedule',
    value: { kind: 'directory' },
    option: 'backups.directory',
  },
  backupInterval: {
    ...backups,
    help: 'interval between backups, such as 15m or 6h',
    value: { kind: 'duration', default: defaults.defaultBackups.intervalMs, defaultText: '1h', lowest: 1000 },
    option: 'backups.intervalMs',
  },
  backupKeep: {
    ...backups,
    help: 'number of backups to keep',
    value: { kind: 'count', default: defaults.defaultBackups.keep },
    option: 'backups.keep',
  },
  backupArchive: {
    ...backups,
    help: 'also append every revision there, so that any second can be restored',
    option: 'backups.archive',
  },

  trailDir: {
    ...trail,
    help: 'record who changes what in this directory',
    value: { kind: 'directory' },
    option: 'trail.directory',
    conflicts: ['inMemory'],
  },
  trailMaxBytes: {
    ...trail,
    help: 'delete the oldest files beyond this size',
    value: { kind: 'size', default: defaults.defaultTrailBytes, lowest: defaults.leastTrailBytes },
    option: 'trail.maxBytes',
  },
  trailMaxAge: {
    ...trail,
    help: 'delete files that are older, such as 30d',
    value: { kind: 'duration', lowest: 60_000 },
    option: 'trail.maxAgeMs',
  },

  viewService: {
    ...primaryBackup,
    help: 'address of the view service',
    value: { kind: 'address', default: '127.0.0.1:7100' },
    option: 'viewService',
    primaryBackupOnly:
      'it has no view service; list the replicas with --peers, or add --engine primary-backup',
  },
  address: {
    ...primaryBackup,
    help: 'address to advertise to clients, which also identifies this server to the view service',
    value: { kind: 'address', default: '127.0.0.1:7101' },
    option: 'address',
    primaryBackupOnly: 'set the client address with --advertise, or add --engine primary-backup',
  },
  pingInterval: {
    ...primaryBackup,
    help: 'interval between pings to the view service',
    value: { kind: 'duration', default: defaults.defaultPingIntervalMs },
    option: 'pingIntervalMs',
    primaryBackupOnly: 'it has no view service to ping; omit the flag, or add --engine primary-backup',
  },
} as const satisfies Record<string, Setting>;

export type SettingName = keyof typeof settings;

export const settingNames = Object.keys(settings) as readonly SettingName[];

/** The return type makes the compiler check the names in `needs` and `conflicts`. */
export const settingOf = (name: SettingName): Setting<SettingName> => settings[name];

/** Turns `dataDir` into `data-dir`. */
export const flagNameOf = (name: string): string => name.replaceAll(/[A-Z]/g, '-$&').toLowerCase();
