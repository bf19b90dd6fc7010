import type { AnyEngineName, EngineName } from '../../replica/engine.js';
import { formatAddress, isWildcard, parseAddress, type Address } from '../../rpc/address.js';
import { defaultEngine } from '../../server/defaults.js';
import { checkMembers, OptionsError, type MemberOption } from '../../server/members.js';
import { clientAddressOf, peerAddressOf, reachableAddress } from '../../server/addresses.js';
import type { RunningReplica } from '../../server/services/client-services.js';
import { planListeners, planPrimaryBackupListeners } from '../../server/listeners.js';
import { startReplicaWith } from '../../server/start-replica.js';
import type { TlsOptions } from '../../server/tls.js';
import { checkEngineFlags, requireOption, type GivenFlags } from '../engine-flags.js';
import { CommandFailure, type ExitCode } from '../errors.js';
import { pinoLogger, type LogLevel } from '../logger.js';
import type { Terminal } from '../terminal.js';
import { parseEndpoint } from '../flags.js';
import { startFailure } from './failure.js';
import type { ReadPath } from './flags.js';
import { linkSwitch } from './link-switch.js';
import { runServer, type RunningServer, type ServerDefinition } from './run-server.js';
import {
  checkExposure,
  clientTlsRemedy,
  peerTls,
  serverTls,
  type PeerTlsFlags,
  type ServerTlsFlags,
} from './security.js';
import { replicaLine, serverLine } from './startup-lines.js';

export interface ServeFlags extends ServerTlsFlags, PeerTlsFlags {
  readonly config?: string;
  /** Required, like `peers`, unless the engine is primary/backup. */
  readonly id?: number;
  readonly peers?: readonly MemberOption[];
  /** Replaces `id` and `peers`. */
  readonly join?: readonly string[];
  readonly viewService: string;
  readonly address: string;
  readonly pingInterval: number;
  readonly peerListen?: string;
  readonly listen?: string;
  readonly advertise?: string;
  readonly clusterId?: string;
  /** Default: that of the data directory. */
  readonly engine?: AnyEngineName;
  readonly electionTimeout: number;
  readonly dataDir?: string;
  readonly inMemory?: boolean;
  readonly rebuild?: boolean;
  readonly holdStateVersion?: boolean;
  readonly logLimitSlots: number;
  readonly logLimitBytes: number;
  readonly reads: ReadPath;
  readonly insecure?: boolean;
  readonly access?: string;
  readonly traceEndpoint?: string;
  readonly traceRatio: number;
  readonly logLevel: LogLevel;
}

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

/** The addresses for clients and peers, and their TLS. */
interface Listeners extends TlsOptions {
  readonly listen: string;
  readonly peerListen: string;
}

interface ConfiguredServer extends ServerDefinition {
  readonly listeners: Listeners;
}

/** Checks the flags, and starts nothing. @throws CommandFailure */
export function serverOf(flags: ServeFlags, given: GivenFlags, terminal: Terminal): ConfiguredServer {
  const { engine, join } = flags;
  checkEngineFlags(engine ?? defaultEngine, given);
  try {
    if (engine === 'primary-backup') return primaryBackupServer(flags, terminal);
    return join === undefined
      ? votingReplica(flags, engine, terminal)
      : joiningReplica(flags, join, terminal);
  } catch (error) {
    throw error instanceof RangeError ? wrongUsage(error.message) : startFailure(error);
  }
}

/** @throws CommandFailure without id or peers */
function votingReplica(
  flags: ServeFlags,
  engine: EngineName | undefined,
  terminal: Terminal,
): ConfiguredServer {
  const id = requireOption(flags.id, '--id <id>');
  const peers = requireOption(flags.peers, '--peers <list>');
  const dataDirectory = flags.inMemory ? undefined : (flags.dataDir ?? `data-${id}`);
  const own = ownPeerAddress(id, peers);
  const fallback = defaultListen(own, peers);
  const listeners = replicaListeners(flags.peerListen ?? own, fallback, flags, terminal);
  return {
    name: `replica ${id}`,
    listeners,
    start: (onFailure) =>
      startReplicaWith(
        {
          id,
          peers,
          ...listenerOptions(listeners, flags),
          ...replicaOptions(flags, terminal),
          ...(engine === undefined ? {} : { engine }),
          ...(flags.clusterId === undefined ? {} : { clusterId: flags.clusterId }),
          ...(dataDirectory === undefined ? {} : { dataDirectory }),
          logger: pinoLogger(flags.logLevel, { replica: id }),
          onFailure,
        },
        () => fallback,
      ),
    startupNotice: storageNotice(id, dataDirectory),
    startupLine: (pid, address) => replicaLine(id, pid, address),
  };
}

const storageNotice = (id: number, dataDirectory: string | undefined): string =>
  dataDirectory === undefined
    ? `replica ${id} keeps its state in memory; after a stop it must never restart under the same id`
    : `replica ${id} stores its state in ${dataDirectory}; it can restart at any time with this directory, and must ` +
      'never restart under the same id without it';

const tracingOption = ({ traceEndpoint: endpoint, traceRatio: ratio }: ServeFlags) =>
  endpoint === undefined ? {} : { tracing: { endpoint, ratio } };

/** Options that do not depend on how the replica finds its cluster. */
const replicaOptions = (flags: ServeFlags, { parentProcess }: Terminal) => ({
  ...(parentProcess && { peerInterceptors: linkSwitch(parentProcess) }),
  electionTimeoutMs: flags.electionTimeout,
  ...(flags.advertise === undefined ? {} : { advertise: flags.advertise }),
  rebuild: flags.rebuild ?? false,
  holdStateVersion: flags.holdStateVersion ?? false,
  logLimitSlots: flags.logLimitSlots,
  logLimitBytes: flags.logLimitBytes,
  reads: flags.reads,
  ...tracingOption(flags),
  ...(flags.access === undefined ? {} : { access: flags.access }),
});

/** @throws CommandFailure without a place for the data, or an address for the other replicas */
function joiningReplica(flags: ServeFlags, join: readonly string[], terminal: Terminal): ConfiguredServer {
  const { inMemory, dataDir } = flags;
  if (dataDir === undefined && !inMemory)
    throw wrongUsage('--join needs --data-dir, the same at every start; or --in-memory');
  const { listen, peerListen, peerAddress } = joiningAddresses(flags);
  const name = `replica at ${peerAddress}`;
  const fallback = parseAddress(listen);
  const listeners = replicaListeners(peerListen, fallback, flags, terminal);
  let replica: RunningReplica | undefined;
  return {
    name,
    listeners,
    start: async (onFailure) => {
      replica = await startReplicaWith(
        {
          join,
          peerAddress,
          ...listenerOptions(listeners, flags),
          ...replicaOptions(flags, terminal),
          ...(dataDir === undefined ? {} : { dataDirectory: dataDir }),
          logger: pinoLogger(flags.logLevel, { replica: peerAddress }),
          onFailure,
        },
        () => fallback,
      );
      return replica;
    },
    get startupNotice() {
      return replica === undefined ? '' : joinedNotice(replica, dataDir);
    },
    startupLine: (pid, address) => replicaLine(replica?.id ?? 0, pid, address),
  };
}

function joinedNotice(replica: RunningReplica, dataDirectory: string | undefined): string {
  const { clusterId, voters } = replica.status();
  const { id } = replica;
  if (voters?.ids.some((voter) => voter === id)) return storageNotice(id, dataDirectory);
  return (
    `replica ${id} has joined cluster ${clusterId} as a learner: it copies the data and does not vote. Make it a voter with ` +
    `\`synod member add ${id}\`, or with \`synod member replace OLD\` in place of the replica OLD`
  );
}

/**
 * The addresses to listen on for clients and peers, and the one at which the other replicas reach this one. They cannot connect to a
 * wildcard, so its host comes from `--advertise`.
 * @throws CommandFailure
 */
function joiningAddresses({ listen, peerListen, advertise }: ServeFlags) {
  const forClients = listen ?? (peerListen && clientAddressOf(peerListen));
  if (forClients === undefined) throw wrongUsage('--join needs --listen, the address for clients');
  try {
    const forPeers = peerListen ?? peerAddressOf(parseEndpoint(forClients));
    const address = parseAddress(forPeers);
    if (!isWildcard(address)) return { listen: forClients, peerListen: forPeers, peerAddress: forPeers };
    const reachable = advertise === undefined ? address : reachableAddress(address, parseAddress(advertise));
    if (isWildcard(reachable))
      throw new RangeError(
        `the other replicas cannot connect to ${forPeers}; name this machine with --advertise HOST:PORT`,
      );
    return { listen: forClients, peerListen: forPeers, peerAddress: formatAddress(reachable) };
  } catch (error) {
    throw error instanceof RangeError ? wrongUsage(error.message) : error;
  }
}

const wrongUsage = (message: string): CommandFailure => new CommandFailure({ kind: 'usage', message });

/** @throws CommandFailure if an address needs TLS */
function listenersAt(listen: string, peerListen: string, flags: ServeFlags, terminal: Terminal): Listeners {
  const tls = serverTls(flags);
  const links = peerTls(flags);
  const plain = [
    ...(tls === undefined ? [{ address: listen, remedy: clientTlsRemedy }] : []),
    ...(links === undefined
      ? [{ address: peerListen, remedy: '--peer-tls-cert, --peer-tls-key and --peer-tls-ca' }]
      : []),
  ];
  checkExposure(listen === peerListen ? plain.slice(0, 1) : plain, flags, terminal);
  return { listen, peerListen, ...(tls && { tls }), ...(links && { peerTls: links }) };
}

/** @throws CommandFailure */
const protectionOf = (flags: ServeFlags) => ({
  tls: serverTls(flags),
  peerTls: peerTls(flags),
  access: flags.access,
});

/** The addresses on which a voting replica will listen. @throws CommandFailure, OptionsError */
function replicaListeners(
  peerListen: string,
  fallback: Address | undefined,
  flags: ServeFlags,
  terminal: Terminal,
): Listeners {
  const listen = flags.listen === undefined ? undefined : parseAddress(flags.listen);
  const { peers, clients = peers } = planListeners(
    { listen, fallback, peers: parseAddress(peerListen) },
    protectionOf(flags),
  );
  return listenersAt(formatAddress(clients), formatAddress(peers), flags, terminal);
}

/** Passes `listen` only if the flag is set, because the option closes the peer address to clients. */
const listenerOptions = ({ listen, ...others }: Listeners, flags: ServeFlags) =>
  flags.listen === undefined ? others : { ...others, listen };

/** Likewise, the option `peerListen` closes the address of a primary/backup server to the other servers. */
const serverListenerOptions = ({ peerListen, ...others }: Listeners, flags: ServeFlags) =>
  flags.peerListen === undefined ? others : { ...others, peerListen };

/** @throws OptionsError */
const ownPeerAddress = (id: number, peers: readonly MemberOption[]): string =>
  checkMembers(peers, id).find((member) => member.id === id)?.address ?? '';

/** The address for clients that belongs to the replica's peer address, unless there is none or another member has it. */
function defaultListen(own: string, peers: readonly MemberOption[]): Address | undefined {
  const address = clientAddressOf(own);
  const isTaken = peers.some((peer) => formatAddress(parseAddress(peer.address)) === address);
  return address === undefined || isTaken ? undefined : parseAddress(address);
}

function primaryBackupServer(flags: ServeFlags, terminal: Terminal): ConfiguredServer {
  const { id, address, viewService } = flags;
  if (address === viewService) {
    throw new OptionsError(
      `the server and the view service cannot both use ${address}; set different addresses with --address and --view-service`,
    );
  }
  const { listen, peerListen } = planPrimaryBackupListeners(flags, protectionOf(flags));
  const listeners = listenersAt(listen, peerListen, flags, terminal);
  const name = id === undefined ? `server ${address}` : `replica ${id}`;
  return {
    name,
    listeners,
    start: (onFailure) => startServer(flags, listeners, onFailure),
    startupNotice: `${name} keeps its state in memory and uses no data directory; it can restart at any time, with empty state`,
    startupLine: (pid, listening) =>
      id === undefined ? serverLine(pid, listening) : replicaLine(id, pid, listening),
  };
}

async function startServer(
  flags: ServeFlags,
  listeners: Listeners,
  onFailure: (error: unknown) => void,
): Promise<RunningServer> {
  const { id, address, viewService, pingInterval: pingIntervalMs, logLevel } = flags;
  // Imported on demand: the modules of an engine take a while to load.
  const { startPrimaryBackup } = await import('../../server/start-primary-backup.js');
  try {
    return await startPrimaryBackup({
      address,
      viewService,
      pingIntervalMs,
      ...serverListenerOptions(listeners, flags),
      ...(id === undefined ? {} : { id }),
      ...(flags.access === undefined ? {} : { access: flags.access }),
      ...tracingOption(flags),
      logger: pinoLogger(logLevel, id === undefined ? { server: address } : { replica: id }),
      onFailure,
    });
  } catch (error) {
    throw error instanceof RangeError ? new OptionsError(error.message) : error;
  }
}
