import { Option } from 'commander';
import { formatAddress, isHttpUrl, parseAddress } from '../../rpc/address.js';
import { durationMsOf } from '../../runtime/duration.js';
import { ampleMemory } from '../../runtime/memory-plan.js';
import {
  bcryptCosts,
  defaultBackups,
  defaultTokenTtlMs,
  defaultDeadPings,
  defaultElectionTimeoutMs,
  defaultJoinTimeoutMs,
  defaultPingIntervalMs,
  defaultRequestLimits,
  defaultTraceRatio,
  defaultTrailBytes,
  defaultWatchProgressIntervalMs,
  highestRequestLimits,
  leastTrailBytes,
  lowestRequestLimits,
} from '../../bootstrap/defaults.js';
import {
  dataDirOption,
  defaultPort,
  durationOption,
  engineOption,
  fileOption,
  integer,
  logLevelOption,
  parseDirectory,
  parseEndpoint,
  parseEndpoints,
  parseId,
  parsePeers,
  parseRevision,
  serviceAccountOption,
  valueOption,
  viewServiceAddress,
} from '../flags.js';
import { parseMoment } from '../archive/time.js';
import { formatSize, parseSize } from '../format.js';

/** Read paths: ask a majority for the read index, or append the read to the log. */
const readPaths = ['barrier', 'log'] as const;
export type ReadPath = (typeof readPaths)[number];

const defaultLogLimitSlots = 16_384;
const defaultLogLimitBytes = ampleMemory.bytesFor('log');
const deadPingsLimit = 1000;

const parseListen = (text: string): string => formatAddress(parseAddress(text));

function parseClusterId(text: string): string {
  if (/^[\w.-]{1,64}$/.test(text)) return text;
  throw new RangeError('Expected 1 to 64 letters, digits, dots, dashes or underscores');
}

export const electionTimeoutOption = (): Option =>
  durationOption(
    '--election-timeout',
    'omnipaxos: time without a heartbeat from the leader before an election starts',
    defaultElectionTimeoutMs,
  );

export const pingIntervalOption = (): Option =>
  durationOption('--ping-interval', 'interval between pings to the view service', defaultPingIntervalMs);

export const deadPingsOption = (): Option =>
  valueOption(
    '--dead-pings <count>',
    'missed pings after which the view service declares a server dead',
    integer(1, deadPingsLimit),
  ).default(defaultDeadPings);

export const inMemoryOption = (): Option =>
  new Option('--in-memory', 'store nothing on disk; a replica can then never restart with the same id');

/** Lists options under a heading of their own in the help. */
const group = (heading: string, options: Option[]): Option[] =>
  options.map((option) => option.helpGroup(heading));

export const primaryBackupGroup = (...options: Option[]): Option[] =>
  group('Options for --engine primary-backup:', options);

const serverTlsOptions = (): Option[] => [
  fileOption('--tls-cert', 'TLS certificate for client connections, in PEM format'),
  fileOption('--tls-key', 'private key for --tls-cert'),
  fileOption('--tls-ca', 'require client certificates signed by this CA'),
];

const insecureOption = (): Option =>
  new Option('--insecure', 'allow other machines to connect without TLS, or without a certificate');

function parseUrl(text: string): string {
  if (isHttpUrl(text)) return text;
  throw new RangeError('Expected a URL, for example http://localhost:4318');
}

function parseRatio(text: string): number {
  if (/^[01](\.\d+)?$/.test(text) && Number(text) <= 1) return Number(text);
  throw new RangeError('Expected a number from 0 to 1, for example 0.01');
}

/** How a replica finds its cluster, and how others find it. */
const clusterOptions = (): Option[] => [
  valueOption('--id <id>', 'id of this replica; optional with primary-backup', parseId),
  valueOption(
    '--peers <list>',
    'peer addresses of all replicas, including this one: 1=HOST:PORT,2=HOST:PORT,…',
    parsePeers,
  ),
  valueOption(
    '--join <addresses>',
    'join a running cluster through these comma-separated member addresses, instead of --id and --peers',
    parseEndpoints,
  ).conflicts(['id', 'peers', 'clusterId', 'engine']),
  durationOption(
    '--join-timeout',
    'how long the first start with --join waits for the cluster',
    defaultJoinTimeoutMs,
  ),
  valueOption(
    '--peer-listen <address>',
    "address to listen on for peers; defaults to this replica's address in --peers, or with --join to the --listen port plus 100",
    parseListen,
  ),
  valueOption(
    '--listen <address>',
    "address to listen on for clients; defaults to this replica's port in --peers minus 100",
    parseListen,
  ),
  valueOption(
    '--advertise <address>',
    'address to advertise to clients; defaults to --listen',
    parseEndpoint,
  ),
  valueOption(
    '--cluster-id <id>',
    'cluster id, the same on all replicas; by default derived from the engine and the peers',
    parseClusterId,
  ),
];

export interface RestoreMoment {
  /** The seats compare this, because a relative time has another value in each process. */
  readonly text: string;
  /** As the flags `--at` and `--at-revision` of a restore. */
  readonly flags: { readonly at: number | 'latest' } | { readonly atRevision: number };
}

const parseRestoreMoment = (text: string): RestoreMoment => {
  if (/^\d+$/.test(text)) return { text, flags: { atRevision: parseRevision(text) } };
  const at = parseMoment(text);
  return { text: at === 'latest' ? at : text, flags: { at } };
};

const seatOptions = (): Option[] =>
  group('Options for automatic membership:', [
    new Option(
      '--auto-join',
      'with an empty directory, replace the former replica at this address, or create the cluster if all --peers are empty',
    ).conflicts(['join', 'clusterId', 'inMemory', 'keepCluster']),
    new Option(
      '--stateful-set <name>',
      'Kubernetes: use only as many of --peers as the annotation synod/members of this StatefulSet says',
    ),
    serviceAccountOption(),
    fileOption(
      '--offsite-report',
      'begin an empty cluster only if this file exists and is empty; another program writes into it whether there are backups elsewhere',
    ).env('SYNOD_OFFSITE_REPORT'),
    valueOption(
      '--restore-from <path>',
      'begin a new cluster with this backup or backup directory',
      parseDirectory,
    ),
    valueOption(
      '--restore-at <moment>',
      'for a backup directory: latest, a time or a revision',
      parseRestoreMoment,
    ),
    new Option('--restore-history <id>', 'for a backup directory with several histories: one of them'),
    new Option(
      '--restore-users <end>',
      'if the archive has a gap in the users: take those of this end',
    ).choices(['earlier', 'later']),
    new Option('--restore-discard <id>', 'restore although this later cluster has newer backups'),
    new Option(
      '--restore-ignore-archive',
      'for a file: restore it although the archive beside it has later writes',
    ).conflicts('restoreAt'),
    valueOption(
      '--restore-on <id>',
      'the entry of --peers that restores; defaults to the one whose archive ends last, or for a file to the first',
      parseId,
    ),
  ]);

function parseQuota(text: string): number {
  if (text === 'auto' || text === '0') return 0;
  return text === '-1' ? -1 : parseSize(text);
}

function parseRequestBytes(text: string): number {
  const [lowest, bytes, highest] = [lowestRequestLimits.bytes, parseSize(text), highestRequestLimits.bytes];
  if (bytes >= lowest && bytes <= highest) return bytes;
  throw new RangeError(`Expected a size from ${formatSize(lowest)} to ${formatSize(highest)}`);
}

export const retentionOptions = (): Option[] => [
  new Option(
    '--auto-compaction-retention <amount>',
    'compact older history: a duration such as 30m or 72h, or a count with --auto-compaction-mode revision; 0 is off',
  ),
  new Option('--auto-compaction-mode <mode>', 'whether the retention is a duration or a number of revisions')
    .default('periodic')
    .choices(['periodic', 'revision']),
];

const limitOptions = (): Option[] => [
  valueOption(
    '--quota-backend-bytes <size>',
    'maximum size of keys and values, such as 2GiB, or -1 for no quota; the default fits the disk of the smallest member',
    parseQuota,
  ).default(undefined, 'auto'),
  new Option(
    '--keep-history',
    'keep all history until a client compacts it, as etcd does, even if it fills the quota',
  ),
  ...retentionOptions(),
  valueOption(
    '--state-memory-bytes <size>',
    'size above which the store moves from memory to a file; auto is at most 32 MiB',
    (text) => (text === 'auto' ? 0 : parseSize(text)),
  ).default(undefined, 'auto'),
  valueOption(
    '--max-request-bytes <size>',
    'maximum size of a write in the etcd API; the lowest of all members applies',
    parseRequestBytes,
  ).default(defaultRequestLimits.bytes, formatSize(defaultRequestLimits.bytes)),
  valueOption(
    '--max-txn-ops <count>',
    'maximum number of operations in a transaction; the lowest of all members applies',
    integer(lowestRequestLimits.operations, highestRequestLimits.operations),
  ).default(defaultRequestLimits.operations),
];

export function parseBackupInterval(text: string): number {
  const intervalMs = durationMsOf(text);
  if (intervalMs >= 1000) return intervalMs;
  throw new RangeError('Expected at least 1s');
}

const backupOptions = (): Option[] =>
  group('Backup options:', [
    valueOption('--backup-dir <directory>', 'save backups to this directory on a schedule', parseDirectory),
    valueOption(
      '--backup-interval <duration>',
      'interval between backups, such as 15m or 6h',
      parseBackupInterval,
    ).default(defaultBackups.intervalMs, '1h'),
    valueOption('--backup-keep <count>', 'number of backups to keep', integer(1)).default(
      defaultBackups.keep,
    ),
    new Option('--backup-archive', 'also append every revision there, so that any second can be restored'),
  ]);

export function parseTrailAge(text: string): number {
  const ageMs = durationMsOf(text);
  if (ageMs >= 60_000) return ageMs;
  throw new RangeError('Expected at least 1m');
}

export function parseTrailBytes(text: string): number {
  const bytes = parseSize(text);
  if (bytes >= leastTrailBytes) return bytes;
  throw new RangeError(`Expected at least ${formatSize(leastTrailBytes)}`);
}

const trailOptions = (): Option[] =>
  group('Audit trail options:', [
    valueOption(
      '--trail-dir <directory>',
      'record who changes what in this directory',
      parseDirectory,
    ).conflicts('inMemory'),
    valueOption(
      '--trail-max-bytes <size>',
      'delete the oldest files beyond this size',
      parseTrailBytes,
    ).default(defaultTrailBytes, formatSize(defaultTrailBytes)),
    valueOption('--trail-max-age <duration>', 'delete files that are older, such as 30d', parseTrailAge),
  ]);

const securityOptions = (): Option[] =>
  group('Security options:', [
    ...serverTlsOptions(),
    fileOption('--peer-tls-cert', 'TLS certificate for peer connections'),
    fileOption('--peer-tls-key', 'private key for --peer-tls-cert'),
    fileOption('--peer-tls-ca', 'CA certificate for verifying peers'),
    insecureOption(),
    fileOption('--access', 'file of users and their permissions; it enables authentication'),
    new Option(
      '--auth-token <type>',
      'tokens of users who log in: simple, or jwt,sign-method=…,priv-key=…',
    ).default('simple'),
    durationOption(
      '--auth-token-ttl',
      'time without use after which a simple token expires',
      defaultTokenTtlMs,
    ),
    valueOption(
      '--bcrypt-cost <cost>',
      'cost of hashing a new password',
      integer(bcryptCosts.lowest, bcryptCosts.highest),
    ).default(bcryptCosts.usual),
  ]);

export const serveOptions = (): Option[] => [
  fileOption('--config', 'YAML file with values for the other flags; the command line takes precedence'),
  ...clusterOptions(),
  engineOption(),
  electionTimeoutOption(),
  dataDirOption('data directory of the replica').default(undefined, 'data-ID').conflicts('inMemory'),
  inMemoryOption(),
  new Option(
    '--rebuild',
    'start with a quarantined data directory: keep its votes and fetch the state from peers',
  ).conflicts('inMemory'),
  new Option(
    '--keep-cluster',
    'keep the cluster that this replica began alone, although its former peers still have another',
  ),
  new Option(
    '--hold-state-version',
    'keep the way back to the previous release until `synod finish-upgrade`, instead of for a day',
  ),
  ...limitOptions(),
  valueOption(
    '--log-limit-slots <count>',
    'maximum log slots to retain for a disconnected replica; beyond this it needs a snapshot',
    integer(1, 1_000_000_000),
  ).default(defaultLogLimitSlots),
  valueOption(
    '--log-limit-bytes <size>',
    'maximum log size to retain for a disconnected replica, such as 1048576 or 16MiB',
    parseSize,
  ).default(defaultLogLimitBytes, formatSize(defaultLogLimitBytes)),
  new Option(
    '--reads <path>',
    'how to serve linearizable reads: ask a majority for the read index, or append the read to the log',
  )
    .default('barrier')
    .choices(readPaths),
  durationOption(
    '--watch-progress-notify-interval',
    'interval between the progress notifications of an idle watch that asked for them',
    defaultWatchProgressIntervalMs,
  ),
  valueOption(
    '--metrics-listen <address>',
    'also serve the health checks and metrics, and nothing else, on this address without TLS',
    parseListen,
  ),
  valueOption('--trace-endpoint <url>', 'export traces to this OTLP/HTTP endpoint', parseUrl).env(
    'SYNOD_TRACE_ENDPOINT',
  ),
  valueOption(
    '--trace-ratio <ratio>',
    'fraction of requests without a traceparent header to trace',
    parseRatio,
  )
    .env('SYNOD_TRACE_RATIO')
    .default(defaultTraceRatio),
  logLevelOption('info'),
  ...seatOptions(),
  ...securityOptions(),
  ...backupOptions(),
  ...trailOptions(),
  ...primaryBackupGroup(
    valueOption('--view-service <address>', 'address of the view service', parseEndpoint).default(
      viewServiceAddress(defaultPort),
    ),
    valueOption(
      '--address <address>',
      'address to advertise to clients, which also identifies this server to the view service',
      parseEndpoint,
    ).default(`127.0.0.1:${defaultPort}`),
    pingIntervalOption(),
  ),
];

export const viewdOptions = (): Option[] => [
  valueOption('--listen <address>', 'address to listen on', parseListen).default(
    viewServiceAddress(defaultPort),
  ),
  pingIntervalOption(),
  deadPingsOption(),
  ...serverTlsOptions(),
  insecureOption(),
  logLevelOption('info'),
];
