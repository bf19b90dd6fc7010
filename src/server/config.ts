import { resolve, sep } from 'node:path';
import type { CompactionPolicy } from '../api/etcd/auto-compaction.js';
import type { MemberSettings } from '../api/etcd/cluster.js';
import { serverAddress } from '../engines/primary-backup/ids.js';
import type { ReplicaSettings } from '../replica/replica-options.js';
import { defaultLogLimits } from '../replica/snapshots/compactor.js';
import { fittingStateMemoryBytes } from '../bootstrap/scratch-state.js';
import { replicaId } from '../replicated-log/ids.js';
import { formatAddress, isHttpUrl, isLoopback, parseAddress, type Address } from '../rpc/address.js';
import type { KeepAlive } from '../rpc/keep-alive.js';
import { silentLogger, type Logger } from '../runtime/logger.js';
import {
  defaultRequestLimits,
  defaultSessionParameters,
  requestLimitsProblem,
  type RequestLimits,
  type SessionParameters,
} from '../state/limits.js';
import { freePortBeside, peerAddressBeside, peerAddressOf } from './addresses.js';
import type { BackupOptions } from '../backup/schedule.js';
import {
  defaultBackups,
  defaultElectionTimeoutMs,
  defaultJoinTimeoutMs,
  defaultPingIntervalMs,
  defaultWatchProgressIntervalMs,
} from '../bootstrap/defaults.js';
import { planListeners, planPrimaryBackupListeners, type ListenerPlan } from './listeners.js';
import { checkAddress, checkMembers, checkPositive, OptionsError, type Given } from '../bootstrap/members.js';
import type {
  JoinClusterOptions,
  LoginOptions,
  NodeOptions,
  StartPrimaryBackupOptions,
  StartReplicaOptions,
} from './options.js';
import type { OnPeerSocket } from './peer-channel.js';
import type { RelayConfig } from './relay.js';
import { checkQuantities } from './setting-options.js';
import type { ClusterOptions, DirectoryOptions } from './storage.js';
import type { EtcdTrust } from './tls.js';
import { checkTrail, type TrailOptions } from './trail.js';

/** An address beside the first one for clients and for peers. */
export interface FurtherListener {
  /** `metrics` has only the pages for probes and scrapers. `http` takes all requests but gRPC away from the listeners for clients. */
  readonly use: 'clients' | 'http' | 'peers' | 'metrics';
  readonly address: Address;
  readonly hasTls: boolean;
}

/**
 * The configuration of a process, validated and with its defaults applied. Flags, the configuration file and the options of the library
 * all fill it. Building it opens no file and no port, so an invalid value has no side effects.
 */
export interface NodeConfig extends Given<NodeOptions>, Given<LoginOptions>, DirectoryOptions {
  readonly listeners: ListenerPlan;
  /** Whether `tls` applies to further listeners only. */
  readonly isFirstListenerPlain?: boolean;
  readonly furtherListeners?: readonly FurtherListener[];
  readonly relay?: RelayConfig | undefined;
  /** Whether HTTP gives no access to keys, through the JSON gateway or the live page. */
  readonly isGatewayOff?: boolean;
  /** Whether `/health` fails during an alarm, as that of etcd does. */
  readonly isAlarmUnhealthy?: boolean;
  /** Applies to the connections of clients. */
  readonly keepAlive?: KeepAlive | undefined;
  readonly etcdTrust?: EtcdTrust;
  readonly listings?: MemberSettings['listings'];
  readonly roundTimeoutMs: number;
  readonly logger: Logger;
  readonly onFailure: (error: unknown) => void;
  readonly onPeerSocket?: OnPeerSocket | undefined;
  /** Undefined for an engine without the etcd API. */
  readonly watches?: { readonly progressIntervalMs: number };
  readonly maxRequestBytes?: number | undefined;
}

/** A process whose replica votes, with the engine `paxos` or `omnipaxos`. */
export interface ReplicaConfig extends NodeConfig {
  /** The replica is either one of the initial members, or asks the members at `endpoints` to let it join. */
  readonly cluster:
    | ({ readonly kind: 'founder' } & ClusterOptions)
    | { readonly kind: 'joiner'; readonly endpoints: readonly string[]; readonly timeoutMs: number };
  /** Whether a new directory may join only at an address that an operator has added. */
  readonly needsReservation?: boolean;
  /** The id of the cluster that `synod etcd` would found with an empty directory, if its flags name no other member. */
  readonly loneClusterId?: string | undefined;
  /** The setting that names other members, unless they are checked against the directory, as those of `peers` are. */
  readonly peersSetting?: 'initial-cluster' | 'join' | undefined;
  /** The address at which the other replicas reach this one. */
  readonly peerAddress: Address;
  readonly advertise: Address | undefined;
  readonly backups: Required<BackupOptions> | undefined;
  readonly trail?: TrailOptions | undefined;
  readonly compaction?: CompactionPolicy | undefined;
  readonly sleep?: ReplicaSettings['sleep'];
  readonly quotaBytes: number;
  readonly keepsHistory: boolean;
  readonly requests: RequestLimits;
  readonly settings: Pick<
    ReplicaSettings,
    | 'helloIntervalMs'
    | 'electionTimeoutMs'
    | 'rebuild'
    | 'keepCluster'
    | 'listensFirst'
    | 'hasSeat'
    | 'holdStateVersion'
    | 'upgradeWaitMs'
    | 'peerUrls'
    | 'reads'
    | 'logLimits'
    | 'stateMemoryBytes'
    | 'overrides'
  >;
}

export interface PrimaryBackupConfig extends NodeConfig {
  /** 0 for a server without an id. */
  readonly id: number;
  /** The address for clients, and the name of the server in views. */
  readonly address: string;
  readonly peerAddress: string;
  readonly viewService: string;
  readonly pingIntervalMs: number;
  readonly sessionParameters: SessionParameters;
  readonly viewInterceptors?: StartPrimaryBackupOptions['viewInterceptors'];
}

/** Returns the address for clients if the option `listen` is absent, or undefined if clients get no listener of their own. */
export type DefaultListen = (peerListen: Address, peerAddress: Address) => Address | undefined;

function nodeDefaults({
  roundTimeoutMs = 1000,
  logger = silentLogger,
  onFailure,
  tracing,
}: Given<NodeOptions>) {
  if (tracing !== undefined) {
    const { endpoint, ratio = 0 } = tracing;
    if (!isHttpUrl(endpoint))
      throw new OptionsError('the endpoint for traces must be a URL with http or https');
    if (!(ratio >= 0 && ratio <= 1)) throw new OptionsError('the ratio of traces must be from 0 to 1');
  }
  return {
    roundTimeoutMs: checkPositive('roundTimeoutMs', roundTimeoutMs),
    logger,
    onFailure: onFailure ?? (() => undefined),
  };
}

function checkQuota(bytes: number): number {
  if (!Number.isSafeInteger(bytes)) throw new OptionsError(`quotaBytes must be a whole number, not ${bytes}`);
  return bytes;
}

function checkRequestLimits(limits: RequestLimits): RequestLimits {
  const problem = requestLimitsProblem(limits);
  if (problem !== undefined) throw new OptionsError(problem);
  return limits;
}

function checkBackups(options: BackupOptions, dataDirectory: string | undefined): Required<BackupOptions> {
  const { directory, intervalMs = defaultBackups.intervalMs, keep = defaultBackups.keep } = options;
  if (dataDirectory !== undefined && (resolve(directory) + sep).startsWith(resolve(dataDirectory) + sep))
    throw new OptionsError(`the backup directory ${directory} must be outside the data directory`);
  if (!Number.isInteger(keep) || keep < 1)
    throw new OptionsError(`backups.keep must be a whole number from 1, not ${keep}`);
  return { directory, intervalMs, keep, archive: options.archive === true };
}

const optionalAddress = (text: string | undefined): Address | undefined =>
  text === undefined ? undefined : checkAddress(text);

/** @throws OptionsError */
export function replicaConfig(
  options: Given<StartReplicaOptions | JoinClusterOptions>,
  defaultListen: DefaultListen = freePortBeside,
): ReplicaConfig {
  const { cluster, peerAddress } = 'join' in options ? joiner(options) : founder(options);
  const peers = optionalAddress(options.peerListen) ?? peerAddress;
  const listen = optionalAddress(options.listen);
  const config: ReplicaConfig = {
    ...options,
    ...nodeDefaults(options),
    listeners: planListeners({ listen, peers, fallback: defaultListen(peers, peerAddress) }, options),
    cluster,
    peersSetting: cluster.kind === 'joiner' ? 'join' : undefined,
    peerAddress,
    advertise: optionalAddress(options.advertise),
    backups: options.backups && checkBackups(options.backups, options.dataDirectory),
    trail: options.trail && checkTrail(options.trail, options.dataDirectory),
    keepsHistory: options.keepHistory ?? false,
    quotaBytes: checkQuota(options.quotaBytes ?? 0),
    requests: checkRequestLimits({
      bytes: options.maxRequestBytes ?? defaultRequestLimits.bytes,
      operations: options.maxTxnOps ?? defaultRequestLimits.operations,
    }),
    watches: { progressIntervalMs: options.watchProgressIntervalMs ?? defaultWatchProgressIntervalMs },
    settings: {
      helloIntervalMs: checkPositive('helloIntervalMs', options.helloIntervalMs ?? 500),
      electionTimeoutMs: options.electionTimeoutMs ?? defaultElectionTimeoutMs,
      rebuild: options.rebuild ?? false,
      keepCluster: options.keepCluster ?? false,
      // Tests and development start many lone replicas, and should not wait.
      listensFirst: !isLoopback(peerAddress),
      holdStateVersion: options.holdStateVersion ?? false,
      reads: options.reads ?? 'barrier',
      stateMemoryBytes: options.stateMemoryBytes ?? fittingStateMemoryBytes(),
      ...(options.historyLimitBytes !== undefined && {
        overrides: { usedHistoryLimitBytes: checkPositive('historyLimitBytes', options.historyLimitBytes) },
      }),
      logLimits: {
        slots: options.logLimitSlots ?? defaultLogLimits.slots,
        bytes: options.logLimitBytes ?? defaultLogLimits.bytes,
      },
    },
  };
  // This comes last, because the errors above name narrower limits.
  checkQuantities(options);
  return config;
}

type Membership = Pick<ReplicaConfig, 'cluster' | 'peerAddress'>;

function founder({
  id,
  peers,
  engine,
  clusterId,
  sessionParameters,
}: Given<StartReplicaOptions>): Membership {
  const members = checkMembers(peers, id);
  return {
    cluster: { kind: 'founder', me: replicaId(id), members, engine, clusterId, sessionParameters },
    peerAddress: checkAddress(members.find((member) => member.id === id)?.address ?? ''),
  };
}

function joiner(options: Given<JoinClusterOptions>): Membership {
  return {
    cluster: {
      kind: 'joiner',
      endpoints: options.join,
      timeoutMs: checkPositive('joinTimeoutMs', options.joinTimeoutMs ?? defaultJoinTimeoutMs),
    },
    peerAddress: checkAddress(options.peerAddress),
  };
}

/** @throws OptionsError, or RangeError for an address */
export function primaryBackupConfig(options: Given<StartPrimaryBackupOptions>): PrimaryBackupConfig {
  if ('trail' in options && options.trail !== undefined)
    throw new OptionsError('primary-backup has no trail');
  const address = serverAddress(formatAddress(parseAddress(options.address)));
  const listeners = planPrimaryBackupListeners(options, options);
  if (options.access !== undefined && options.peerTls === undefined)
    throw new OptionsError(
      'with an access file, primary-backup needs --peer-tls-cert, --peer-tls-key and --peer-tls-ca (synod certs issues them), ' +
        'because otherwise any server that calls the view service gets all data as the backup',
    );
  checkQuantities(options);
  return {
    ...options,
    ...nodeDefaults(options),
    listeners,
    // Programs may pass the options of a replica, but this engine stores nothing.
    dataDirectory: undefined,
    id: options.id ?? 0,
    address,
    peerAddress: listeners.shared ? (peerAddressBeside(address) ?? address) : peerAddressOf(address),
    viewService: formatAddress(parseAddress(options.viewService)),
    pingIntervalMs: options.pingIntervalMs ?? defaultPingIntervalMs,
    sessionParameters: options.sessionParameters ?? defaultSessionParameters,
  };
}
