import { processSleep } from '../../nodejs/process-sleep.js';
import type { EngineName } from '../../replica/engine/engine.js';
import { formatAddress, isWildcard, parseAddress, type Address } from '../../rpc/address.js';
import { clientAddressOf, peerAddressOf, reachableAddress } from '../../server/addresses.js';
import {
  primaryBackupConfig,
  replicaConfig,
  type NodeConfig,
  type PrimaryBackupConfig,
  type ReplicaConfig,
} from '../../server/config.js';
import { plainListeners } from '../../server/listeners.js';
import { defaultEngine } from '../../bootstrap/defaults.js';
import { OptionsError, type MemberOption } from '../../bootstrap/members.js';
import type { RunningReplica } from '../../server/services/client-services.js';
import { optionsOf } from '../../server/setting-options.js';
import { flagNameOf, settingNames, settingOf } from '../../bootstrap/settings.js';
import { runReplica } from '../../server/start-replica.js';
import { wrongUsage, type ExitCode } from '../errors.js';
import { checkEngineFlags, requireOption, type GivenFlags } from '../engine-flags.js';
import { pinoLogger } from '../logger.js';
import type { Terminal } from '../terminal.js';
import { parseEndpoint } from '../flags.js';
import { startFailure } from './failure.js';
import { usageOf, type ServeFlags } from './flags.js';
import { linkSwitch } from './link-switch.js';
import { compactionPolicyOf, type RetentionFlags } from './retention.js';
import { runServer, type ServerDefinition } from './run-server.js';
import { checkExposure, peerTls, serverTls } from './security.js';
import { replicaLine, serverLine } from './startup-lines.js';
import { seatOf } from './seat.js';
import { replicaReadiness, seatReadiness, waitingReadiness } from './systemd.js';
import { SeatStart } from '../../server/seats/start.js';
import { waitForCertificates } from '../../server/tls.js';

/**
 * Runs one replica until it is stopped or fails.
 * @param given the explicit flags, which must apply to the engine
 * @throws CommandFailure
 */
export async function serveCommand(
  flags: ServeFlags,
  given: GivenFlags,
  terminal: Terminal,
): Promise<ExitCode> {
  return runServer(serverOf(flags, given, terminal), terminal);
}

interface ConfiguredServer extends ServerDefinition {
  readonly config: ReplicaConfig | PrimaryBackupConfig;
}

/** Checks the flags, and starts nothing. @throws CommandFailure */
export function serverOf(parsed: ServeFlags, given: GivenFlags, terminal: Terminal): ConfiguredServer {
  // The default of the flag must not override OTEL_TRACES_SAMPLER.
  const hasRatio = given.has('traceRatio') || process.env['SYNOD_TRACE_RATIO'] !== undefined;
  const flags = hasRatio ? parsed : { ...parsed, traceRatio: undefined };
  const { engine } = flags;
  checkEngineFlags(engine ?? defaultEngine, given);
  for (const name of settingNames.toReversed()) {
    const { needs } = settingOf(name);
    if (needs !== undefined && given.has(name) && flags[needs] === undefined)
      throw wrongUsage(`--${flagNameOf(name)} requires ${usageOf(needs)}`);
  }
  try {
    const server =
      engine === 'primary-backup'
        ? primaryBackupServer(flags)
        : (flags.autoJoin ? seatServer : replicaServer)(votingConfig(flags, engine), flags, terminal);
    checkExposure(plainListeners(server.config), flags, terminal);
    return server;
  } catch (error) {
    throw startFailure(error instanceof RangeError ? new OptionsError(error.message) : error);
  }
}

/** The listener has no TLS, because the probes of a kubelet cannot present a certificate, and must outlast an expired one. */
function withMetricsListener<Config extends NodeConfig>(
  config: Config,
  { metricsListen }: ServeFlags,
): Config {
  if (metricsListen === undefined) return config;
  return {
    ...config,
    furtherListeners: [{ use: 'metrics', address: parseAddress(metricsListen), hasTls: false }],
  };
}

/** The options that apply with every engine, and that several flags make up. */
const nodeOptions = (flags: ServeFlags) => ({
  tls: serverTls(flags),
  peerTls: peerTls(flags),
  tracing:
    flags.traceEndpoint === undefined
      ? undefined
      : { endpoint: flags.traceEndpoint, ratio: flags.traceRatio },
});

/** The options that do not depend on how the replica finds its cluster. */
const replicaOptions = (flags: ServeFlags) => ({
  ...optionsOf('voting', flags),
  ...nodeOptions(flags),
  stateMemoryBytes: flags.stateMemoryBytes === 0 ? undefined : flags.stateMemoryBytes,
});

function withRetention(config: ReplicaConfig, flags: RetentionFlags): ReplicaConfig {
  const compaction = compactionPolicyOf(flags);
  // The default limit on the size of the history would drop revisions that are within the retention.
  return compaction === undefined ? config : { ...config, compaction, keepsHistory: true };
}

function votingConfig(flags: ServeFlags, engine: EngineName | undefined): ReplicaConfig {
  const config = flags.join === undefined ? founderConfig(flags, engine) : joinerConfig(flags, flags.join);
  return withMetricsListener(withRetention(config, flags), flags);
}

function founderConfig(flags: ServeFlags, engine: EngineName | undefined): ReplicaConfig {
  const id = requireOption(flags.id, usageOf('id'));
  const peers = requireOption(flags.peers, usageOf('peers'));
  const dataDirectory = flags.inMemory ? undefined : (flags.dataDir ?? `data-${id}`);
  const options = { ...replicaOptions(flags), id, peers, engine, clusterId: flags.clusterId, dataDirectory };
  const config = replicaConfig(options, (_, own) => defaultListen(own, peers));
  const { clients } = config.listeners;
  // A cluster that forms is closed to clients, so the peer address must not serve them too.
  if (!flags.autoJoin || clients === undefined) return config;
  return replicaConfig({ ...options, listen: formatAddress(clients) });
}

/** The address for clients that belongs to the replica's peer address, unless there is none or another member has it. */
function defaultListen(own: Address, peers: readonly MemberOption[]): Address | undefined {
  const address = clientAddressOf(formatAddress(own));
  const isTaken = peers.some((peer) => formatAddress(parseAddress(peer.address)) === address);
  return address === undefined || isTaken ? undefined : parseAddress(address);
}

function joinerConfig(flags: ServeFlags, join: readonly string[]): ReplicaConfig {
  const { dataDir: dataDirectory, inMemory, advertise } = flags;
  if (dataDirectory === undefined && !inMemory)
    throw new OptionsError(
      '--join requires --data-dir, which must be the same at every start, or --in-memory',
    );
  const listen = flags.listen ?? (flags.peerListen && clientAddressOf(flags.peerListen));
  if (listen === undefined) throw new OptionsError('--join requires --listen, the address for clients');
  const peerListen = flags.peerListen ?? peerAddressOf(parseEndpoint(listen));
  // The other replicas cannot connect to a wildcard, so its host comes from --advertise.
  const own = reachableAddress(parseAddress(peerListen), parseAddress(advertise ?? peerListen));
  if (isWildcard(own))
    throw new OptionsError(
      `the other replicas cannot connect to ${peerListen}; specify the address of this machine with --advertise HOST:PORT`,
    );
  return replicaConfig(
    {
      ...replicaOptions(flags),
      join,
      joinTimeoutMs: flags.joinTimeout,
      peerListen,
      peerAddress: formatAddress(own),
      dataDirectory,
    },
    () => parseAddress(listen),
  );
}

function replicaServer(
  config: ReplicaConfig,
  { logLevel }: ServeFlags,
  { parentProcess }: Terminal,
): ConfiguredServer {
  const { cluster, dataDirectory } = config;
  // A replica that joins learns its id only when it starts.
  const id = cluster.kind === 'founder' ? cluster.me : undefined;
  const peerAddress = formatAddress(config.peerAddress);
  const onPeerSocket = parentProcess && linkSwitch(parentProcess);
  // A cluster for development needs the new features, and no way back.
  const settings = parentProcess?.isDev ? { ...config.settings, upgradeWaitMs: 0 } : config.settings;
  const logger = pinoLogger(logLevel, { replica: id ?? peerAddress });
  return {
    name: id === undefined ? `replica at ${peerAddress}` : `replica ${id}`,
    config,
    logger,
    start: async (onFailure) => {
      await waitForCertificates(config, logger);
      const server = await runReplica({
        ...config,
        settings,
        logger,
        onFailure,
        onPeerSocket,
        sleep: processSleep,
      });
      return {
        server,
        notice:
          (id === undefined ? learnerNotice(server) : undefined) ?? storageNotice(server.id, dataDirectory),
        line: replicaLine(server.id, process.pid, server.address),
        readiness: replicaReadiness(server),
      };
    },
  };
}

function seatServer(config: ReplicaConfig, flags: ServeFlags, terminal: Terminal): ConfiguredServer {
  // The id of the replica differs from --id after a replacement.
  const peerAddress = formatAddress(config.peerAddress);
  const logger = pinoLogger(flags.logLevel, { replica: peerAddress });
  const seat = seatOf(flags, config, logger, terminal);
  return {
    name: `replica at ${peerAddress}`,
    config,
    logger,
    start: async (onFailure, onWaiting) => {
      await waitForCertificates(config, logger);
      const start = new SeatStart({ ...config, logger, onFailure, sleep: processSleep }, seat, (waiting) =>
        onWaiting(waitingReadiness(waiting)),
      );
      const server = await start.run();
      return {
        server,
        notice: `replica ${server.id} stores its state in ${seat.dataDirectory}; if that is lost, a new replica takes its place`,
        line: replicaLine(server.id, process.pid, server.address),
        readiness: seatReadiness(server),
      };
    },
  };
}

const storageNotice = (id: number, dataDirectory: string | undefined): string =>
  dataDirectory === undefined
    ? `replica ${id} keeps its state in memory; after it exits, it must never restart under the same id`
    : `replica ${id} stores its state in ${dataDirectory}; it can restart at any time with this directory, and must ` +
      'never restart under the same id without it';

/** Returns undefined if the replica is a voter. */
function learnerNotice(replica: RunningReplica): string | undefined {
  const { id, clusterId, voters } = replica.status();
  if (voters?.ids.some((voter) => voter === id)) return undefined;
  return (
    `replica ${id} has joined cluster ${clusterId} as a learner: it copies the data and does not vote. Make it a voter with ` +
    `\`synod member add ${id}\`, or with \`synod member replace OLD\` in place of the replica OLD`
  );
}

function primaryBackupServer(flags: ServeFlags): ConfiguredServer {
  const { id, address, viewService, logLevel } = flags;
  if (address === viewService) {
    throw new OptionsError(
      `the server and the view service cannot both use ${address}; set different addresses with --address and --view-service`,
    );
  }
  const config = withMetricsListener(
    primaryBackupConfig({ ...optionsOf('primary-backup', flags), ...nodeOptions(flags), id }),
    flags,
  );
  const name = id === undefined ? `server ${address}` : `replica ${id}`;
  const logger = pinoLogger(logLevel, id === undefined ? { server: address } : { replica: id });
  return {
    name,
    config,
    logger,
    start: async (onFailure) => {
      // Imported on demand: the modules of an engine take a while to load.
      const { runPrimaryBackup } = await import('../../server/start-primary-backup.js');
      await waitForCertificates(config, logger);
      const server = await runPrimaryBackup({ ...config, logger, onFailure });
      return {
        server,
        notice: `${name} keeps its state in memory and uses no data directory; it can restart at any time, with empty state`,
        line:
          id === undefined
            ? serverLine(process.pid, server.address)
            : replicaLine(id, process.pid, server.address),
      };
    },
  };
}
