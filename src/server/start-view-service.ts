import { ViewServiceService as definition } from '../../gen/synod/view/v1/view.js';
import { viewServiceIncarnation } from '../engines/primary-backup/ids.js';
import { ViewServer } from '../engines/primary-backup/view-server.js';
import { serveViews } from '../engines/primary-backup/view-service.js';
import { realClock } from '../nodejs/clock.js';
import { realRandom } from '../nodejs/random.js';
import { formatAddress, parseAddress } from '../rpc/address.js';
import { silentLogger, type Logger } from '../runtime/logger.js';
import { limitConnections } from './connection-limit.js';
import { defaultDeadPings, defaultPingIntervalMs } from '../bootstrap/defaults.js';
import { refuseExposure, type ExposureOptions } from './exposure.js';
import { serverFactory, type IncomingCallOptions } from './interceptors/option.js';
import { checkPositive, OptionsError } from '../bootstrap/members.js';
import { checkNames, incomingCallNames, tlsNames, type Names } from './option-names.js';
import { closeGraceMs, handlerHooks } from './services/client-services.js';
import { serveOperatorServices } from './services/operator-services.js';
import { clientListenerTls, fromReplicasOnly, type ServerTls } from './tls.js';

export interface StartViewServiceOptions extends IncomingCallOptions, ExposureOptions {
  /** The address to listen on: `HOST:PORT`, `[V6]:PORT` or `unix:/PATH`. */
  readonly address: string;
  /** Expected interval between the pings of a server; default 100. */
  readonly pingIntervalMs?: number;
  /** Number of intervals without a ping after which a server is considered dead; default 5. */
  readonly deadPings?: number;
  /** With `ca`, clients must present a certificate, and servers that of a replica. Default: connections are not encrypted. */
  readonly tls?: ServerTls;
  /** Default: silent. */
  readonly logger?: Logger;
}

const optionNames: Names<StartViewServiceOptions> = {
  ...incomingCallNames,
  address: true,
  insecure: true,
  pingIntervalMs: true,
  deadPings: true,
  tls: tlsNames,
  logger: true,
};

/** The current view. */
export interface ViewReport {
  /** 0 before the first view. */
  readonly viewNumber: number;
  readonly primary: string | undefined;
  readonly backup: string | undefined;
  readonly isAcknowledged: boolean;
  /** Whether the backup has the whole state. Only then can it become the primary. */
  readonly isBackupReady: boolean;
  /** Why no next view can start although one is needed; empty otherwise. */
  readonly trouble: string;
}

export interface RunningViewService {
  /** The address that the view service listens on. */
  readonly address: string;
  view(): ViewReport;
  close(): Promise<void>;
  [Symbol.asyncDispose](): Promise<void>;
}

/**
 * Starts the view service of primary/backup in this process. Its state is in memory only. After a restart, servers of the
 * earlier views refuse to continue (R16).
 * @throws OptionsError, RangeError if the options cannot work
 * @throws ListenError if the address is taken
 * @throws CredentialsError if a certificate or key cannot be used
 */
export async function startViewService(options: StartViewServiceOptions): Promise<RunningViewService> {
  checkNames(options, optionNames);
  if (options.tls === undefined) refuseExposure([{ address: options.address, option: 'tls' }], options);
  const logger = options.logger ?? silentLogger;
  const views = new ViewServer({
    incarnation: viewServiceIncarnation(realRandom.hex(32)),
    clock: realClock,
    logger,
    pingIntervalMs: checkPositive('pingIntervalMs', options.pingIntervalMs ?? defaultPingIntervalMs),
    deadPings: checkDeadPings(options.deadPings ?? defaultDeadPings),
  });
  const tls = options.tls && clientListenerTls(options.tls, logger);
  const newServer = await serverFactory(options);
  const server = newServer((path, handler) =>
    path === definition.ping.path && options.tls?.ca !== undefined ? fromReplicasOnly(handler) : handler,
  );
  limitConnections(server, undefined, logger);
  serveViews(server, views, handlerHooks(logger));
  await serveOperatorServices(server);
  const address = await server.listen(parseAddress(options.address), tls);
  views.start();
  logger.info('listening', 'listening', { address: formatAddress(address) });
  const close = async (): Promise<void> => {
    views.close();
    await server.close(closeGraceMs);
  };
  return {
    address: formatAddress(address),
    view: () => {
      const { view, isAcknowledged, isBackupReady, unavailableReason } = views.state;
      return { ...view, isAcknowledged, isBackupReady, trouble: unavailableReason };
    },
    close,
    [Symbol.asyncDispose]: close,
  };
}

function checkDeadPings(value: number): number {
  if (Number.isSafeInteger(value) && value > 0) return value;
  throw new OptionsError(`deadPings is ${value}; it must be an integer greater than 0`);
}
