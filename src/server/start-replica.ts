import { setTimeout as sleep } from 'node:timers/promises';
import { recordProtection, reportMissingProtection } from '../api/admin/protection.js';
import { compactByPolicy } from '../api/etcd/auto-compaction.js';
import { databaseSize } from '../api/etcd/maintenance.js';
import { realClock } from '../nodejs/clock.js';
import type { DataPlace } from '../nodejs/data-reserve.js';
import { FileThread } from '../nodejs/file-thread.js';
import { leastMemoryBytes, memoryLimitBytes, usableHeapBytes } from '../nodejs/memory.js';
import { realRandom } from '../nodejs/random.js';
import { RelayKeeper } from '../replica/relay-mode.js';
import type { Replica } from '../replica/replica.js';
import type { ReplicaSettings } from '../replica/replica-options.js';
import type { AllGroups } from '../replica/service-backend.js';
import { formatAddress } from '../rpc/address.js';
import type { Gate, Server } from '../rpc/server.js';
import type { Logger } from '../runtime/logger.js';
import { protectionGapsOf, requiresCertificates } from './access.js';
import { reachableAddress } from './addresses.js';
import { hostBesideData } from '../backup/host.js';
import { Backups } from '../backup/schedule.js';
import { derivedClusterId } from '../bootstrap/cluster-id.js';
import { replicaConfig, type ReplicaConfig } from './config.js';
import { routeOf } from './relay.js';
import { defaultEngine, defaultTrailBytes } from '../bootstrap/defaults.js';
import { engineNamed } from '../bootstrap/engines.js';
import { refuseExposure } from './exposure.js';
import { plainListeners } from './listeners.js';
import { warnOfMissingFounders } from './founders.js';
import { joinCluster, searchMembers } from './join.js';
import { OptionsError } from '../bootstrap/members.js';
import { Node } from './node.js';
import { checkNames, founderNames, joinerNames } from './option-names.js';
import type { JoinClusterOptions, SingleReplicaOptions, StartReplicaOptions } from './options.js';
import { runningReplica, type RunningReplica } from './services/client-services.js';
import { servePeer } from '../bootstrap/peer-service.js';
import { refuseSeparateStore } from './separate-store.js';
import { checkStateFiles } from './state-file-check.js';
import { openJoinedStorage, openStorage, type JoinedStorage, type ReplicaStorage } from './storage.js';
import { TrailDirectory } from './trail-directory.js';

export type { JoinClusterOptions, SingleReplicaOptions, StartReplicaOptions };

/**
 * Starts a replica in this process. Without `id`, `peers` and `join`, it is a cluster by itself, by default in memory on a free port.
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
export async function startReplica(
  options: StartReplicaOptions | JoinClusterOptions | SingleReplicaOptions = {},
): Promise<RunningReplica> {
  checkNames(options, hasCluster(options) && 'join' in options ? joinerNames : founderNames);
  const config = replicaConfig(hasCluster(options) ? options : alone(options));
  refuseExposure(plainListeners(config), options);
  return runReplica(config);
}

/** An option that is present but undefined is a mistake, and must not start a separate cluster. */
function hasCluster(options: unknown): options is StartReplicaOptions | JoinClusterOptions {
  if (typeof options !== 'object' || options === null)
    throw new OptionsError('the options must be an object');
  return ['id', 'peers', 'join', 'peerAddress'].some((name) => name in options);
}

const alone = (options: SingleReplicaOptions): StartReplicaOptions => ({
  // The id that is derived from the members would be the same for all such clusters.
  ...(options.dataDirectory === undefined && { clusterId: realRandom.hex(16) }),
  ...options,
  id: 1,
  peers: [{ id: 1, address: '127.0.0.1:0' }],
});

/** A running replica of the engine `paxos` or `omnipaxos`. */
export interface VotingReplica extends RunningReplica {
  /** Whether it belongs to a new cluster, and cannot serve before more of the initial members have started. */
  awaitsFounders(): boolean;
}

/** A backup directory that hangs must not keep a program from starting its replica again. */
const backupsCloseLimitMs = 30_000;

/**
 * Like `startReplica`, with a configuration that is already validated.
 * @param onOpen is called before the process listens. It can add services for peers, and returns a gate for the connections of clients.
 */
export async function runReplica(
  config: ReplicaConfig,
  onOpen?: (replica: Replica, peerServer: Server) => Gate,
): Promise<VotingReplica> {
  const { cluster, logger, dataDirectory = null } = config;
  const node = await Node.open(config);
  const closing = new AbortController();
  let replica: Replica | undefined;
  let backingUp: Promise<void> | undefined;
  const storage = await storageFor(config, node, (error) => (replica?.fail ?? config.onFailure)(error));
  const dataPlace = (): DataPlace | undefined =>
    storage.files && {
      directory: storage.files.path,
      storeBytes: replica ? databaseSize(replica.view(), 0).totalBytes : 0,
    };
  const trailDirectory = config.trail && new TrailDirectory(config.trail.directory, dataPlace);
  const backupThread = config.backups && new FileThread();
  const close = async () => {
    closing.abort();
    await node.close(() => replica?.close() ?? storage.directory?.log.close());
    await storage.directory?.stateFiles.close();
    await storage.release();
    await trailDirectory?.release();
    await Promise.race([backingUp, sleep(backupsCloseLimitMs, undefined, { ref: false })]);
    backupThread?.close();
  };
  const startDuties = (open: Replica, allGroups: AllGroups | undefined): void => {
    new RelayKeeper({
      replica: open,
      relay: node.relay,
      route: config.relay && routeOf(config.relay, config.peerAddress),
      clock: realClock,
      logger,
      closing: closing.signal,
    }).start();
    if (config.backups !== undefined && backupThread !== undefined) {
      const host = hostBesideData(
        config.backups.directory,
        backupThread,
        dataPlace,
        () => open.correctedTimeMs,
      );
      node.monitoring.backups = new Backups(config.backups, open, allGroups, logger, host);
    }
    backingUp = node.monitoring.backups?.run(closing.signal);
    reportMissingProtection(open, protectionGapsOf(config), logger);
    if (config.access !== undefined) void recordProtection(open, 'protect', realClock, closing.signal);
    else if (requiresCertificates(config))
      void recordProtection(open, 'require-certificates', realClock, closing.signal);
    if (config.compaction !== undefined)
      void compactByPolicy(open, config.compaction, realClock, closing.signal);
  };
  try {
    warnOfLowMemory(logger);
    if (await storage.files?.hasEtcdData())
      logger.warn(
        'etcd-data-ignored',
        'member/ has data of etcd, which this replica does not serve; see `synod migrate`',
        { dataDirectory },
      );
    await refuseSeparateStore(config, storage);
    const diskBytes = await checkStateFiles(storage, config.quotaBytes, logger);
    const engine = engineNamed(storage.engine);
    const settings = settingsOf(config, node, { ...storage, diskBytes });
    const loneClusterId = loneClusterIdOf(config, storage);
    const gaps = protectionGapsOf(config);
    const trail = trailDirectory && {
      disk: trailDirectory.disk,
      sizeOf: trailDirectory.sizeOf,
      spareBytes: trailDirectory.spareBytes,
      limitBytes: config.trail.maxBytes ?? defaultTrailBytes,
      ageLimitMs: config.trail.maxAgeMs,
    };
    const warning = (): string =>
      [node.monitoring.backups?.trouble, replica?.trail?.writer.trouble, node.accessTrouble]
        .filter(Boolean)
        .join(', and ');
    const opened = await engine.openReplica({ ...settings, ...gaps, loneClusterId, trail, warning }, (peer) =>
      node.channels.open(peer),
    );
    replica = opened.replica;
    const { registry } = replica;
    registry.membersChanged.add(() => node.channels.retain(registry.peers));
    opened.serveEngine(node.peerServer);
    servePeer(node.peerServer, replica);
    const {
      listen: address,
      peerListen: peerAddress,
      allGroups,
    } = await node.serve({
      backend: replica,
      clientGate: onOpen?.(replica, node.peerServer),
      heartbeatIntervalMs: config.settings.helloIntervalMs,
      onClientsListening: (listening) => {
        const reachable = listening ? reachableAddress(listening, config.peerAddress) : config.peerAddress;
        registry.clientAddresses.set(registry.me, formatAddress(config.advertise ?? reachable));
      },
    });
    replica.start();
    replica.readProbe.start();
    await replica.listenForFormerPeers();
    if (cluster.kind === 'founder') void warnOfMissingFounders(replica, logger, closing.signal);
    replica.phase.whenOpen(() => startDuties(opened.replica, allGroups));
    if (cluster.kind === 'joiner')
      void searchMembers(replica, { endpoints: cluster.endpoints, tls: node.tls.toPeerWith }, closing.signal);
    const advertised = registry.clientAddresses.get(registry.me);
    logger.info('listening', 'listening', { address, peerAddress, advertised, dataDirectory });
    const running = runningReplica(storage.me, address, peerAddress, replica, close);
    return Object.assign(running, { awaitsFounders: () => opened.replica.awaitsFounders });
  } catch (error) {
    await close();
    throw error;
  }
}

function storageFor(
  config: ReplicaConfig,
  { monitoring, tls }: Node,
  onDiskFailure: (error: unknown) => void,
): Promise<ReplicaStorage | JoinedStorage> {
  const { cluster, peerAddress: address, needsReservation } = config;
  const access = { ...config, trace: monitoring.onStorageEvent, onDiskFailure };
  if (cluster.kind === 'founder') return openStorage({ ...access, ...cluster });
  const { endpoints, timeoutMs } = cluster;
  const joining = { endpoints, timeoutMs, address, tls: tls.toPeerWith, logger: config.logger };
  const listing = config.listings?.get(formatAddress(address));
  return openJoinedStorage({
    ...access,
    join: (directory, found) => joinCluster({ ...joining, directory, found, needsReservation, listing }),
  });
}

/** See `RegisteredReplica.loneClusterId`. */
function loneClusterIdOf(
  { cluster, loneClusterId }: ReplicaConfig,
  storage: ReplicaStorage,
): string | undefined {
  const derivesId =
    cluster.kind === 'founder' && cluster.members.length === 1 && cluster.clusterId === undefined;
  const id = derivesId
    ? derivedClusterId(cluster.engine ?? defaultEngine, cluster.members, storage.sessionParameters)
    : loneClusterId;
  return id === storage.clusterId ? undefined : id;
}

const settingsOf = (
  {
    settings,
    quotaBytes,
    keepsHistory,
    requests,
    roundTimeoutMs,
    logger,
    trace,
    onFailure,
    listings,
    peerAddress,
    sleep,
  }: ReplicaConfig,
  { monitoring }: Node,
  storage: ReplicaStorage,
): ReplicaSettings => ({
  ...storage,
  ...settings,
  listing: listings?.get(formatAddress(peerAddress)),
  proposedLimits: {
    heapBytes: usableHeapBytes(),
    diskBytes: storage.diskBytes,
    quotaBytes,
    keepsHistory,
    requests,
  },
  memoryBytes: memoryLimitBytes(),
  roundTimeoutMs,
  clock: realClock,
  sleep,
  unixTimeMs: Date.now,
  random: realRandom,
  logger,
  observer: monitoring.times,
  commitObserver: monitoring.commits,
  ...(trace && { trace }),
  onFailure,
});

function warnOfLowMemory(logger: Logger): void {
  const memoryBytes = memoryLimitBytes();
  if (memoryBytes >= leastMemoryBytes) return;
  logger.warn(
    'memory-low',
    `a replica needs at least ${leastMemoryBytes / 2 ** 20} MiB of memory, and can be killed with less; raise the limit of its container`,
    { memoryBytes, neededBytes: leastMemoryBytes },
  );
}
