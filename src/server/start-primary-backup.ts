import { backupLink, serveBackup } from '../engines/primary-backup/backup-service.js';
import { serverIncarnation } from '../engines/primary-backup/ids.js';
import type { BackupLink } from '../engines/primary-backup/messages.js';
import { viewLink } from '../engines/primary-backup/view-service.js';
import { realClock } from '../nodejs/clock.js';
import { memoryLimitBytes, usableHeapBytes } from '../nodejs/memory.js';
import { realRandom } from '../nodejs/random.js';
import { PrimaryBackupServer } from '../replica/primary-backup-server.js';
import { parseAddress } from '../rpc/address.js';
import { openChannel } from '../rpc/channel.js';
import { MemoryPlan } from '../runtime/memory-plan.js';
import { peerAddressBeside } from './addresses.js';
import { primaryBackupConfig, type PrimaryBackupConfig } from './config.js';
import { eitherLink } from './either-link.js';
import { refuseExposure } from './exposure.js';
import { isProtected, plainListeners } from './listeners.js';
import { Node } from './node.js';
import { checkNames, primaryBackupNames } from './option-names.js';
import type { StartPrimaryBackupOptions } from './options.js';
import { openPeerChannel } from './peer-channel.js';
import { handlerHooks, runningReplica, type RunningReplica } from './services/client-services.js';

export type { StartPrimaryBackupOptions };

/**
 * Starts a primary/backup server in this process. The state is in memory only: after a restart the server is empty, and
 * reports this to the view service.
 * @throws OptionsError, RangeError if the options cannot work
 * @throws ListenError if the address is taken
 * @throws CredentialsError if a certificate or key cannot be used
 */
export async function startPrimaryBackup(options: StartPrimaryBackupOptions): Promise<RunningReplica> {
  checkNames(options, primaryBackupNames);
  const config = primaryBackupConfig(options);
  refuseExposure(plainListeners(config), options);
  return runPrimaryBackup(config);
}

/** Like `startPrimaryBackup`, with a configuration that is already validated. */
export async function runPrimaryBackup(config: PrimaryBackupConfig): Promise<RunningReplica> {
  const { id, viewService, pingIntervalMs, logger, trace } = config;
  const node = await Node.open(config);
  const viewChannel = openChannel(parseAddress(viewService), config.viewInterceptors, node.tls.toViewService);
  const replica = new PrimaryBackupServer({
    id,
    address: config.address,
    peerAddress: config.peerAddress,
    incarnation: serverIncarnation(realRandom.hex(32)),
    viewService,
    viewLink: viewLink(viewChannel),
    openLink: (server) => linkTo(server, config, node),
    sessionParameters: config.sessionParameters,
    hasAccessFile: config.access !== undefined,
    pingIntervalMs,
    roundTimeoutMs: config.roundTimeoutMs,
    memoryPlan: new MemoryPlan(usableHeapBytes(), memoryLimitBytes()),
    clock: realClock,
    random: realRandom,
    logger,
    ...(trace && { trace }),
    observer: node.monitoring.times,
    onFailure: config.onFailure,
  });
  const close = () =>
    node.close(async () => {
      await replica.close();
      viewChannel.close();
    });
  try {
    serveBackup(node.peerServer, replica.replica, handlerHooks(logger));
    const { listen: address, peerListen: peerAddress } = await node.serve({
      backend: replica,
      heartbeatIntervalMs: pingIntervalMs,
    });
    replica.start();
    replica.readProbe.start();
    logger.info('listening', 'listening', { address, peerAddress, viewService });
    return runningReplica(id, address, peerAddress, replica, close);
  } catch (error) {
    await close();
    throw error;
  }
}

/** Opens the link to another server. @param server its name in views */
function linkTo(server: string, config: PrimaryBackupConfig, { tls }: Node): BackupLink {
  const open = (address: string): BackupLink => backupLink(openPeerChannel(address, tls.toPeers));
  const peerAddress = peerAddressBeside(server);
  if (peerAddress === undefined) return open(server);
  return isProtected(config) ? open(peerAddress) : eitherLink(open(peerAddress), () => open(server));
}
