import type { Interceptor } from '@grpc/grpc-js';
import { openAccessControl } from '../api/access/access-control.js';
import type { SessionParameters } from '../state/limits.js';
import { realClock } from '../nodejs/clock.js';
import { realRandom } from '../nodejs/random.js';
import type { EngineName } from '../replica/engine.js';
import type { Replica } from '../replica/replica.js';
import type { ReadPath, ReplicaSettings } from '../replica/replica-options.js';
import { defaultLogLimits } from '../replica/snapshots/compactor.js';
import { replicaId } from '../replicated-log/ids.js';
import { formatAddress, type Address } from '../rpc/address.js';
import type { Server } from '../rpc/server.js';
import { silentLogger, type Logger } from '../runtime/logger.js';
import type { Disk } from '../storage/disk.js';
import type { ConnectionTls } from '../tls/connect.js';
import { freePortBeside, reachableAddress } from './addresses.js';
import { limitConnections } from './connection-limit.js';
import { defaultElectionTimeoutMs } from './defaults.js';
import { withKnownAddresses } from './deprecated/single-address.js';
import { engineNamed } from './engines.js';
import { hasInterceptors, serverFactory, type IncomingCallOptions } from './interceptors/option.js';
import { joinCluster, searchMembers } from './join.js';
import { planListeners } from './listeners.js';
import { checkAddress, checkMembers, checkPositive, type MemberOption } from './members.js';
import { Monitoring, type TracingOptions } from './monitoring/monitoring.js';
import { openPeerChannel, PeerChannels } from './peer-channel.js';
import {
  closeGraceMs,
  runningReplica,
  serveClientServices,
  serveOperatorServices,
  shareClientServices,
  type RunningReplica,
} from './services/client-services.js';
import { publishHealth } from './services/health.js';
import { inspectService } from './inspect.js';
import type { PageSetting } from './services/page.js';
import { servePeer } from './services/peer.js';
import { openJoinedStorage, openStorage, type JoinedStorage, type ReplicaStorage } from './storage.js';
import { openTls, type ReplicaTls, type TlsOptions } from './tls.js';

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

/**
 * Options of a replica that joins a running cluster, and gets an id there. It begins as a learner. With a data directory that has joined
 * before, it continues.
 */
export interface JoinClusterOptions extends ReplicaProcessOptions {
  /** Addresses of some members, for the other replicas or for clients. One that runs is enough. */
  readonly join: readonly string[];
  /** The address at which the other replicas reach this one. */
  readonly peerAddress: string;
}

/** Options of every replica. */
interface ReplicaProcessOptions extends TlsOptions, IncomingCallOptions {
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
  /** Timeout of a request to a peer; default 1,000. */
  readonly roundTimeoutMs?: number;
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
   * Keeps the cluster at its current state version while this replica is a member, so that an upgrade can be undone. Features of later state
   * versions stay unavailable. Default false.
   */
  readonly holdStateVersion?: boolean;
  /** A log larger than either limit is truncated even if a peer is down; default 16,384 slots and 16 MiB of values. */
  readonly logLimitSlots?: number;
  readonly logLimitBytes?: number;
  /** Makes reads linearizable by a quorum read barrier or by a log entry; default `barrier`. */
  readonly reads?: ReadPath;
  /** For tests: size of a log segment; default 4 MiB. */
  readonly segmentBytes?: number;
  /** For tests: intercepts disk access. */
  readonly wrapDisk?: (disk: Disk) => Disk;
  /** For tests: called at named points. */
  readonly trace?: (event: string) => void;
  /** File with the rights of clients, which is read again when it changes. Default: every client may do everything. */
  readonly access?: string;
  /** Sends traces with OpenTelemetry. Default: off. */
  readonly tracing?: TracingOptions;
  /** Default: silent. */
  readonly logger?: Logger;
  /** Called when the replica closes itself after a fatal error. */
  readonly onFailure?: (error: unknown) => void;
  /** Interceptors for requests to each peer. */
  readonly peerInterceptors?: (peer: number) => readonly Interceptor[];
}

/**
 * Starts a replica in this process.
 * @throws OptionsError if the options cannot work
 * @throws ListenError if the address is taken
 * @throws CredentialsError if a certificate or key cannot be used
 * @throws JoinError if no member lets this replica join; RemovedFromCluster if it was a member once
 * @example
 * ```ts
 * const peers = [1, 2, 3].map((id) => ({ id, address: `127.0.0.1:${7200 + id}` }));
 * const replica = await startReplica({ id: 1, peers, listen: '127.0.0.1:7101', dataDirectory: 'data-1' });
 * await replica.close();
 * ```
 */
export function startReplica(options: StartReplicaOptions | JoinClusterOptions): Promise<RunningReplica> {
  return startReplicaWith(options, freePortBeside);
}

/**
 * Like `startReplica`, with another default for `listen`.
 * @param defaultListen returns undefined if clients get no listener of their own
 */
export async function startReplicaWith(
  options: StartReplicaOptions | JoinClusterOptions,
  defaultListen: (peerListen: Address) => Address | undefined,
): Promise<RunningReplica> {
  const addresses = addressesIn(options, defaultListen);
  const { listeners } = addresses;
  const logger = options.logger ?? silentLogger;
  const monitoring = new Monitoring(options);
  const access = await openAccessControl(options.access, logger);
  const tls = await openTls(options, logger);
  const newServer = await serverFactory(options);
  const channels = new PeerChannels((peer) => options.peerInterceptors?.(peer), tls.toPeers);
  const closing = new AbortController();
  let replica: Replica | undefined;
  const onDiskFailure = (error: unknown) => (replica?.fail ?? options.onFailure)?.(error);
  const trace = monitoring.onStorageEvent;
  const storage = await storageFor({ ...options, trace }, onDiskFailure, tls.toPeers);
  let stopHealth: (() => void) | undefined;
  const clientServer = newServer(access?.guard);
  const peerServer = newServer();
  limitConnections(listeners.clients && clientServer, peerServer, logger);
  const close = async () => {
    closing.abort();
    stopHealth?.();
    access?.file.close();
    await (replica?.close() ?? storage.directory?.log.close());
    channels.retain([]);
    await Promise.all([clientServer.close(closeGraceMs), peerServer.close(closeGraceMs)]);
    await monitoring.close();
    await storage.release();
  };
  try {
    const engine = engineNamed(storage.engine);
    const settings: ReplicaSettings = {
      ...storage,
      ...settingsFrom(options),
      logger,
      observer: monitoring.times,
      onFailure: (error) => options.onFailure?.(error),
    };
    const opened = await engine.openReplica(settings, (peer) => channels.open(peer));
    const { registry } = opened.replica;
    registry.membersChanged.add(() => channels.retain(registry.peers));
    replica = opened.replica;
    opened.serveEngine(peerServer);
    servePeer(peerServer, replica);
    const peerServices = [...engine.serviceNames, 'synod.peer.v1.PeerService', inspectService];
    const page = pageSetting(options, peerServer, tls.toPeers);
    const healths = [await serveClientServices(clientServer, replica, logger, monitoring, access, tls, page)];
    if (!listeners.isShared) await serveOperatorServices(peerServer, peerServices);
    else healths.push(await shareClientServices(peerServer, peerServices, clientServer, replica));
    const servers = { clients: clientServer, peers: peerServer };
    const { address, peerAddress, advertised } = await listenOn(addresses, servers, tls, replica);
    stopHealth = publishHealth(replica, settings.helloIntervalMs, healths, logger);
    replica.start();
    if ('join' in options)
      void searchMembers(replica, { endpoints: options.join, tls: tls.toPeers }, closing.signal);
    const dataDirectory = options.dataDirectory ?? null;
    logger.info('listening', 'listening', { address, peerAddress, advertised, dataDirectory });
    const reporter = listeners.isShared ? withKnownAddresses(replica) : replica;
    return runningReplica(storage.me, address, peerAddress, reporter, close);
  } catch (error) {
    await close();
    throw error;
  }
}

/** @throws OptionsError */
function addressesIn(
  options: StartReplicaOptions | JoinClusterOptions,
  defaultListen: (peerListen: Address) => Address | undefined,
) {
  const ownAddress = peerAddressIn(options);
  const peers = options.peerListen === undefined ? ownAddress : checkAddress(options.peerListen);
  const listen = options.listen === undefined ? undefined : checkAddress(options.listen);
  const listeners = planListeners({ listen, peers, fallback: defaultListen(peers) }, options);
  const advertise = options.advertise === undefined ? undefined : checkAddress(options.advertise);
  return { ownAddress, listeners, advertise };
}

/** Opens the listeners, and returns their addresses. @throws ListenError, CredentialsError */
async function listenOn(
  { ownAddress, listeners, advertise }: ReturnType<typeof addressesIn>,
  servers: Readonly<Record<'clients' | 'peers', Server>>,
  tls: ReplicaTls,
  { registry }: Replica,
) {
  // Peers record this incarnation as soon as they can connect, so their listener is last. A replica in memory that failed afterwards
  // could not start again.
  const forClients = listeners.clients && (await servers.clients.listen(listeners.clients, tls.clients));
  const advertised = formatAddress(
    advertise ?? (forClients ? reachableAddress(forClients, ownAddress) : ownAddress),
  );
  registry.clientAddresses.set(registry.me, advertised);
  const peerAddress = formatAddress(await servers.peers.listen(listeners.peers, tls.peers));
  return { address: forClients ? formatAddress(forClients) : peerAddress, peerAddress, advertised };
}

const pageSetting = (
  options: ReplicaProcessOptions,
  peerServer: Server,
  tls: ConnectionTls | undefined,
): PageSetting => ({
  peerServer,
  dataDirectory: options.dataDirectory,
  isOff: hasInterceptors(options),
  channelTo: (address, id) => openPeerChannel(address, options.peerInterceptors?.(id), tls),
});

/** The address at which the other replicas reach this one. @throws OptionsError */
function peerAddressIn(options: StartReplicaOptions | JoinClusterOptions): Address {
  if ('join' in options) return checkAddress(options.peerAddress);
  const members = checkMembers(options.peers, options.id);
  return checkAddress(members.find(({ id }) => id === replicaId(options.id))?.address ?? '');
}

function storageFor(
  options: StartReplicaOptions | JoinClusterOptions,
  onDiskFailure: (error: unknown) => void,
  tls: ConnectionTls | undefined,
): Promise<ReplicaStorage | JoinedStorage> {
  if (!('join' in options)) {
    const me = replicaId(options.id);
    return openStorage({ ...options, me, members: checkMembers(options.peers, me), onDiskFailure });
  }
  warnOfFounderOptions(options);
  const address = checkAddress(options.peerAddress);
  return openJoinedStorage({
    ...options,
    onDiskFailure,
    join: (directory, found) => joinCluster({ endpoints: options.join, address, tls, directory, found }),
  });
}

/** Programs pass the same object to founders and to replicas that join, so these options cannot be an error. */
function warnOfFounderOptions(options: JoinClusterOptions): void {
  const founderOptions = ['id', 'peers', 'engine', 'clusterId', 'sessionParameters'];
  const given = Object.entries(options).flatMap(([name, value]) =>
    founderOptions.includes(name) && value !== undefined ? [name] : [],
  );
  if (given.length === 0) return;
  process.emitWarning(
    `startReplica ignores ${given.join(', ')} with the option join, because the cluster determines them`,
    { code: 'SYNOD_IGNORED_OPTIONS' },
  );
}

/** Applies the defaults. @throws OptionsError */
const settingsFrom = (options: ReplicaProcessOptions) => ({
  helloIntervalMs: checkPositive('helloIntervalMs', options.helloIntervalMs ?? 500),
  roundTimeoutMs: checkPositive('roundTimeoutMs', options.roundTimeoutMs ?? 1000),
  electionTimeoutMs: checkPositive(
    'electionTimeoutMs',
    options.electionTimeoutMs ?? defaultElectionTimeoutMs,
  ),
  rebuild: options.rebuild ?? false,
  holdStateVersion: options.holdStateVersion ?? false,
  reads: options.reads ?? 'barrier',
  logLimits: {
    slots: checkPositive('logLimitSlots', options.logLimitSlots ?? defaultLogLimits.slots),
    bytes: checkPositive('logLimitBytes', options.logLimitBytes ?? defaultLogLimits.bytes),
  },
  clock: realClock,
  random: realRandom,
  ...(options.trace === undefined ? {} : { trace: options.trace }),
});
