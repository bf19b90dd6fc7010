import { join } from 'node:path';
import type { EngineName } from '../../replica/engine/engine.js';
import type { ClientCredentials } from '../../rpc/client-channel.js';
import { peerAddressOf } from '../../server/addresses.js';
import { majorityOf } from '../../bootstrap/members.js';
import type { ServerTls } from '../../server/tls.js';
import type { EndpointStatus, ReachableStatus } from '../../status/report.js';
import { wrongUsage } from '../errors.js';
import {
  defaultDirectory,
  defaultPort,
  defaultReplicaCount,
  loopbackAddresses,
  viewServiceAddress,
  type LogLevel,
} from '../flags.js';
import type { RetentionFlags } from '../serve/retention.js';
import { replicaDirectory, spareDirectory } from './directory.js';
import { faultToleranceText, nextSteps } from './messages.js';

/** Processes and messages of a cluster that `dev` runs. */
export interface DevPlan {
  /** Addresses of the replicas for clients, in order of their ids, which start at 1. */
  readonly addresses: readonly string[];
  readonly spares: readonly SparePlan[];
  /** Parent of the replicas' data directories, if they have any. */
  readonly dataDirectory?: string | undefined;
  /** Undefined unless the engine is primary/backup. */
  readonly viewService: ViewServicePlan | undefined;
  /** For status requests. */
  readonly credentials: ClientCredentials;
  /** For the status at a peer address, which needs no user. */
  readonly peerCredentials: ClientCredentials;
  readonly pageTls: DevTls['page'] | undefined;
  /** Returns `serve` with the flags of a replica. */
  readonly serveCommandLine: (id: number, start: 'first' | 'restart') => readonly string[];
  /** Whether a replica may restart under its id (R1). */
  readonly mayRestart: boolean;
  /** Undefined for primary/backup, whose replicas do not vote. */
  readonly majority: number | undefined;
  /** Whether the cluster serves requests with its full fault tolerance, given the status of all running replicas. */
  readonly isReady: (running: readonly EndpointStatus[]) => boolean;
  /** Fault tolerance and data directory, printed first. */
  readonly startupNotice: string;
  /** Commands to try, printed once the cluster is ready. */
  readonly nextSteps: string;
}

/** A replica that joins the cluster as a learner. */
export interface SparePlan {
  readonly address: string;
  /** Whether it has no directory yet. */
  readonly isNew: boolean;
  readonly commandLine: readonly string[];
}

export interface ViewServicePlan {
  readonly address: string;
  /** `viewd` with its flags. */
  readonly commandLine: readonly string[];
}

export interface VotingPlanOptions extends RetentionFlags {
  readonly addresses: readonly string[];
  readonly spares?: readonly Omit<SparePlan, 'commandLine'>[];
  readonly clusterId: string;
  readonly engine: EngineName;
  readonly electionTimeout: number;
  readonly logLevel: LogLevel;
  /** Parent of the replicas' data directories; undefined keeps all state in memory. */
  readonly dataDirectory: string | undefined;
  /** The id of a replica to start with `--rebuild`. */
  readonly rebuild: number | undefined;
  readonly tls?: DevTls | undefined;
  readonly access?: string | undefined;
}

export function votingPlan(options: VotingPlanOptions): DevPlan {
  const { addresses, dataDirectory, rebuild, tls, spares = [] } = options;
  const majority = majorityOf(addresses.length);
  const storage = dataDirectory === undefined ? 'all data in memory' : `data directory ${dataDirectory}`;
  return {
    addresses,
    spares: spares.map((spare, index) => ({
      ...spare,
      commandLine: ['serve', ...spareFlags(options, spare.address, index)],
    })),
    dataDirectory,
    viewService: undefined,
    credentials: tls?.credentials ?? {},
    peerCredentials: tls?.peerCredentials ?? {},
    pageTls: tls?.page,
    serveCommandLine: (id, start) => [
      ...['serve', ...serveFlags(options, id)],
      // A restart continues from the rebuilt state.
      ...(rebuild === id && start === 'first' ? ['--rebuild'] : []),
    ],
    mayRestart: dataDirectory !== undefined,
    majority,
    isReady: (running) => isReady(running, majority),
    startupNotice: `${faultToleranceText(addresses.length)}; ${storage}`,
    nextSteps: nextSteps(
      endpointsFlag(addresses),
      addresses.length > majority ? failureToTry(options) : undefined,
      tls?.clientSetup,
    ),
  };
}

function failureToTry({ addresses: { length }, spares = [], dataDirectory }: VotingPlanOptions): string {
  if (!spares.some(({ isNew }) => isNew))
    return 'then kill a replica with kill -9 PID, and read the key again';
  const deletion =
    dataDirectory === undefined ? '' : `delete ${replicaDirectory(dataDirectory, length)} and `;
  return `then ${deletion}kill replica ${length}: a spare replaces it`;
}

/**
 * Requires all running replicas to serve, not only a majority: a new replica votes only after its peers have recorded it, so
 * until then the cluster might not survive the failure of one of them.
 */
const isReady = (running: readonly EndpointStatus[], majority: number): boolean =>
  running.length >= majority && running.every((status) => status.reachable && status.serving);

function serveFlags(options: VotingPlanOptions, id: number): string[] {
  const { addresses, clusterId, engine, dataDirectory } = options;
  const peers = addresses.map((address, index) => `${index + 1}=${peerAddressOf(address)}`).join(',');
  return [
    ...['--id', String(id), '--peers', peers, '--listen', addresses[id - 1] ?? '', '--cluster-id', clusterId],
    ...['--engine', engine],
    ...processFlags(options, dataDirectory && replicaDirectory(dataDirectory, id)),
  ];
}

function spareFlags(options: VotingPlanOptions, own: string, index: number): string[] {
  const { addresses, spares = [], dataDirectory } = options;
  const others = [...addresses, ...spares.map(({ address }) => address)].filter((address) => address !== own);
  return [
    ...['--join', others.map((address) => peerAddressOf(address)).join(','), '--listen', own],
    ...processFlags(options, dataDirectory && spareDirectory(dataDirectory, index)),
  ];
}

const processFlags = (
  {
    electionTimeout,
    logLevel,
    tls,
    access,
    autoCompactionRetention,
    autoCompactionMode = 'periodic',
  }: VotingPlanOptions,
  directory: string | undefined,
): string[] => [
  ...['--log-level', logLevel, '--election-timeout', `${electionTimeout}ms`],
  ...(directory === undefined ? ['--in-memory'] : ['--data-dir', directory, ...trailFlags(directory)]),
  ...(autoCompactionRetention === undefined
    ? []
    : ['--auto-compaction-retention', autoCompactionRetention, '--auto-compaction-mode', autoCompactionMode]),
  ...(tls?.serveFlags ?? []),
  ...accessFlags(access),
];

const accessFlags = (file: string | undefined): string[] => (file === undefined ? [] : ['--access', file]);

/** The flag that client commands need to find the cluster; empty at the default addresses. */
function endpointsFlag(addresses: readonly string[]): string {
  const isDefault = loopbackAddresses(defaultPort, defaultReplicaCount).join() === addresses.join();
  return isDefault ? '' : ` --endpoints ${addresses.join(',')}`;
}

/** The load of the live page would otherwise fill a gibibyte for each replica. */
function trailFlags(directory: string): string[] {
  return ['--trail-dir', join(directory, 'trail'), '--trail-max-bytes', '64MiB'];
}

export interface PrimaryBackupPlanOptions {
  readonly addresses: readonly string[];
  /** Port of the first replica; the view service uses the port below. */
  readonly port: number;
  /** Milliseconds. */
  readonly pingInterval: number;
  readonly deadPings: number;
  readonly logLevel: LogLevel;
  readonly tls?: DevTls | undefined;
  readonly access?: string | undefined;
}

/** @throws CommandFailure if there is no port for the view service */
export function primaryBackupPlan({
  addresses,
  port,
  pingInterval,
  deadPings,
  logLevel,
  tls,
  access,
}: PrimaryBackupPlanOptions): DevPlan {
  if (port === 1) {
    throw wrongUsage(
      'there is no port for the view service, which uses the port below the first replica; use --port 2 or higher',
    );
  }
  const viewService = viewServiceAddress(port);
  const common = ['--ping-interval', `${pingInterval}ms`, '--log-level', logLevel];
  const isDefault = port === defaultPort && addresses.length === defaultReplicaCount;
  return {
    addresses,
    spares: [],
    credentials: tls?.credentials ?? {},
    peerCredentials: tls?.peerCredentials ?? {},
    viewService: {
      address: viewService,
      commandLine: [
        ...['viewd', '--listen', viewService, '--dead-pings', String(deadPings), ...common],
        ...(tls?.viewServiceFlags ?? []),
      ],
    },
    pageTls: tls?.page,
    serveCommandLine: (id) => [
      ...['serve', '--engine', 'primary-backup', '--id', String(id)],
      ...['--view-service', viewService, '--address', addresses[id - 1] ?? '', ...common],
      ...(tls?.serveFlags ?? []),
      ...accessFlags(access),
    ],
    mayRestart: true,
    majority: undefined,
    isReady: (running) => isViewReady(running, addresses.length),
    startupNotice: `${viewToleranceText(addresses.length)}; all data in memory${tls === undefined ? `, ./${defaultDirectory} is not used` : ''}`,
    nextSteps: nextSteps(
      isDefault ? '' : ` --view-service ${viewService}`,
      addresses.length > 1
        ? 'then kill the primary with kill -9 PID, and read the key again (the VIEW column of status shows the primary)'
        : undefined,
      tls?.clientSetup,
    ),
  };
}

function viewToleranceText(replicaCount: number): string {
  if (replicaCount === 1) return '1 replica and a view service: tolerates no failure';
  return (
    `${replicaCount} replicas and a view service: tolerates 1 replica failure at a time, but no failure of the view ` +
    'service'
  );
}

/** Requires an acknowledged view with a running primary, and a running backup if there is more than one replica. */
function isViewReady(running: readonly EndpointStatus[], replicaCount: number): boolean {
  const reachable = running.filter((status) => status.reachable);
  const [newest] = reachable.toSorted((left, right) => viewNumberOf(right) - viewNumberOf(left));
  if (!newest?.view?.acknowledged || reachable.length < running.length) return false;
  const { primary, backup } = newest.view;
  const isReachable = (address: string | null) => reachable.some((status) => status.address === address);
  const allServe = reachable.every(({ serving }) => serving);
  return allServe && isReachable(primary) && (isReachable(backup) || replicaCount === 1);
}

const viewNumberOf = ({ view }: ReachableStatus): number => view?.viewNumber ?? 0;

/** A local cluster with TLS. */
export interface DevTls {
  /** Flags of `viewd`. */
  readonly viewServiceFlags: readonly string[];
  /** Flags of `serve`. */
  readonly serveFlags: readonly string[];
  readonly page: ServerTls;
  /** Those of a client. */
  readonly credentials: ClientCredentials;
  readonly peerCredentials: ClientCredentials;
  /** The shell command that makes them the defaults of client commands. */
  readonly clientSetup: string;
}

/** Issues new certificates for loopback, so that they never expire while a cluster is in use. @throws CommandFailure */
export async function issueDevCertificates(directory: string): Promise<DevTls> {
  // Imported on demand, because few clusters need it.
  const { issueInto } = await import('../certs/command.js');
  await issueInto(directory, { names: ['peer', 'server', 'client'], days: 365 });
  const file = (name: string) => join(directory, name);
  const ca = file('ca.crt');
  const tls = { ca, cert: file('client.crt'), key: file('client.key') };
  const forClients = ['--tls-cert', file('server.crt'), '--tls-key', file('server.key'), '--tls-ca', ca];
  const forPeers = [
    '--peer-tls-cert',
    file('peer.crt'),
    '--peer-tls-key',
    file('peer.key'),
    '--peer-tls-ca',
    ca,
  ];
  return {
    viewServiceFlags: forClients,
    serveFlags: [...forClients, ...forPeers],
    page: { cert: file('server.crt'), key: file('server.key'), ca },
    credentials: { tls },
    peerCredentials: { tls: { ca, cert: file('peer.crt'), key: file('peer.key') } },
    clientSetup: `export SYNOD_CA=${quoted(tls.ca)} SYNOD_CERT=${quoted(tls.cert)} SYNOD_KEY=${quoted(tls.key)}`,
  };
}

/** For a shell. */
const quoted = (path: string): string =>
  /^[\w./-]+$/.test(path) ? path : `'${path.replaceAll("'", `'\\''`)}'`;
