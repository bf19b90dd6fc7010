import type { Interceptor } from '@grpc/grpc-js';
import type { BackupLink } from '../engines/primary-backup/messages.js';
import { backupLink, serveBackup } from '../engines/primary-backup/backup-service.js';
import { serverIncarnation } from '../engines/primary-backup/ids.js';
import { viewLink } from '../engines/primary-backup/view-service.js';
import { openAccessControl } from '../api/access/access-control.js';
import { defaultSessionParameters, type SessionParameters } from '../state/limits.js';
import { realClock } from '../nodejs/clock.js';
import { realRandom } from '../nodejs/random.js';
import { PrimaryBackupServer } from '../replica/primary-backup-server.js';
import { formatAddress, parseAddress } from '../rpc/address.js';
import { silentLogger, type Logger } from '../runtime/logger.js';
import { peerAddressBeside, peerAddressOf } from './addresses.js';
import { limitConnections } from './connection-limit.js';
import { defaultPingIntervalMs } from './defaults.js';
import { eitherLink } from './deprecated/single-address.js';
import { hasInterceptors, serverFactory, type IncomingCallOptions } from './interceptors/option.js';
import { isProtected, planPrimaryBackupListeners } from './listeners.js';
import { checkPositive } from './members.js';
import { Monitoring, type TracingOptions } from './monitoring/monitoring.js';
import { openPeerChannel } from './peer-channel.js';
import {
  closeGraceMs,
  handlerHooks,
  runningReplica,
  serveClientServices,
  serveOperatorServices,
  sharePeerServices,
  type RunningReplica,
} from './services/client-services.js';
import { publishHealth } from './services/health.js';
import { inspectService } from './inspect.js';
import { openTls, type ReplicaTls, type TlsOptions } from './tls.js';

const peerServices = ['synod.backup.v1.BackupService', inspectService];

export interface StartPrimaryBackupOptions extends TlsOptions, IncomingCallOptions {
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
  /** Longest timeout of a forward to the backup; default 1,000. */
  readonly roundTimeoutMs?: number;
  /** Must be equal on all servers. */
  readonly sessionParameters?: SessionParameters;
  /** File with the rights of clients, which is read again when it changes. Default: every client may do everything. */
  readonly access?: string;
  /** Sends traces with OpenTelemetry. Default: off. */
  readonly tracing?: TracingOptions;
  /** Default: silent. */
  readonly logger?: Logger;
  /** For tests: called at named points. */
  readonly trace?: (event: string) => void;
  /** Called when the server closes itself after a fatal error. */
  readonly onFailure?: (error: unknown) => void;
  /** Interceptors for requests to other servers, and to the view service. */
  readonly peerInterceptors?: (address: string) => readonly Interceptor[];
  readonly viewInterceptors?: readonly Interceptor[];
}

/**
 * Starts a primary/backup server in this process. The state is in memory only: after a restart the server is empty, and
 * reports this to the view service.
 * @throws OptionsError, RangeError if the options cannot work
 * @throws ListenError if the address is taken
 * @throws CredentialsError if a certificate or key cannot be used
 */
export async function startPrimaryBackup(options: StartPrimaryBackupOptions): Promise<RunningReplica> {
  const logger = options.logger ?? silentLogger;
  const monitoring = new Monitoring(options);
  const access = await openAccessControl(options.access, logger);
  const tls = await openTls(options, logger);
  const newServer = await serverFactory(options);
  const address = formatAddress(parseAddress(options.address));
  const { listen, peerListen, isShared } = planPrimaryBackupListeners(options, options);
  const viewService = formatAddress(parseAddress(options.viewService));
  const pingIntervalMs = checkPositive('pingIntervalMs', options.pingIntervalMs ?? defaultPingIntervalMs);
  const viewChannel = openPeerChannel(viewService, options.viewInterceptors, tls.toViewService);
  const replica = new PrimaryBackupServer({
    id: options.id ?? 0,
    address,
    peerAddress: isShared ? (peerAddressBeside(address) ?? address) : peerAddressOf(address),
    incarnation: serverIncarnation(realRandom.hex(32)),
    viewService,
    viewLink: viewLink(viewChannel),
    openLink: (server) => linkTo(server, options, tls),
    sessionParameters: options.sessionParameters ?? defaultSessionParameters,
    pingIntervalMs,
    roundTimeoutMs: checkPositive('roundTimeoutMs', options.roundTimeoutMs ?? 1000),
    clock: realClock,
    random: realRandom,
    logger,
    ...(options.trace === undefined ? {} : { trace: options.trace }),
    observer: monitoring.times,
    onFailure: (error) => options.onFailure?.(error),
  });
  const clientServer = newServer(access?.guard);
  const peerServer = newServer();
  limitConnections(clientServer, peerServer, logger);
  let stopHealth: (() => void) | undefined;
  const close = async () => {
    stopHealth?.();
    access?.file.close();
    await replica.close();
    viewChannel.close();
    await Promise.all([clientServer.close(closeGraceMs), peerServer.close(closeGraceMs)]);
    await monitoring.close();
  };
  try {
    serveBackup(peerServer, replica.replica, handlerHooks(logger));
    await serveOperatorServices(peerServer, peerServices);
    const health = await serveClientServices(clientServer, replica, logger, monitoring, access, tls, {
      peerServer,
      isOff: hasInterceptors(options),
      channelTo: (peerAddress) => openPeerChannel(peerAddress, [], tls.toPeers),
    });
    if (isShared) await sharePeerServices(clientServer, health, peerServer, peerServices);
    const listening = formatAddress(await clientServer.listen(parseAddress(listen), tls.clients));
    const peerListening =
      isShared && peerListen === listen
        ? listening
        : formatAddress(await peerServer.listen(parseAddress(peerListen), tls.peers));
    stopHealth = publishHealth(replica, pingIntervalMs, [health], logger);
    replica.start();
    logger.info('listening', 'listening', { address: listening, peerAddress: peerListening, viewService });
    return runningReplica(options.id ?? 0, listening, peerListening, replica, close);
  } catch (error) {
    await close();
    throw error;
  }
}

/** Opens the link to another server. @param server its name in views */
function linkTo(server: string, options: StartPrimaryBackupOptions, tls: ReplicaTls): BackupLink {
  const open = (address: string): BackupLink =>
    backupLink(openPeerChannel(address, options.peerInterceptors?.(server), tls.toPeers));
  const peerAddress = peerAddressBeside(server);
  if (peerAddress === undefined) return open(server);
  return isProtected(options) ? open(peerAddress) : eitherLink(open(peerAddress), () => open(server));
}
