import { Option } from 'commander';
import { formatAddress, isHttpUrl, parseAddress } from '../../rpc/address.js';
import {
  defaultDeadPings,
  defaultElectionTimeoutMs,
  defaultPingIntervalMs,
  defaultTraceRatio,
} from '../../server/defaults.js';
import {
  defaultPort,
  engineOption,
  logLevelOption,
  parseDirectory,
  parseEndpoint,
  parseEndpoints,
  parseFile,
  parseId,
  parsePeers,
  parseWholeNumber,
  viewServiceAddress,
  withUsageError,
} from '../flags.js';
import { formatDuration, formatSize, parseDuration, parseSize } from '../format.js';

/** Read paths: ask a majority for the read index, or append the read to the log. */
const readPaths = ['barrier', 'log'] as const;
export type ReadPath = (typeof readPaths)[number];

const defaultLogLimitSlots = 16_384;
const defaultLogLimitBytes = 16 * 2 ** 20;
const deadPingsLimit = 1000;

const parseListen = (text: string): string => formatAddress(parseAddress(text));

function parseClusterId(text: string): string {
  if (/^[\w.-]{1,64}$/.test(text)) return text;
  throw new RangeError('Expected 1 to 64 letters, digits, dots, dashes or underscores');
}

export const electionTimeoutOption = () =>
  new Option(
    '--election-timeout <duration>',
    'omnipaxos: time without heartbeats from the leader before an election',
  )
    .default(defaultElectionTimeoutMs, formatDuration(defaultElectionTimeoutMs))
    .argParser(withUsageError(parseDuration));

export const pingIntervalOption = () =>
  new Option('--ping-interval <duration>', 'primary-backup: interval between pings to the view service')
    .default(defaultPingIntervalMs, formatDuration(defaultPingIntervalMs))
    .argParser(withUsageError(parseDuration));

export const deadPingsOption = () =>
  new Option('--dead-pings <count>', 'primary-backup: missed pings after which a server is declared dead')
    .default(defaultDeadPings)
    .argParser(withUsageError((text) => parseWholeNumber(text, 1, deadPingsLimit)));

export const inMemoryOption = () =>
  new Option('--in-memory', 'store nothing on disk; a replica can then never restart under its id');

const pemOption = (flag: string, description: string) =>
  new Option(`${flag} <file>`, description).argParser(withUsageError(parseFile));

const serverTlsOptions = (): Option[] => [
  pemOption('--tls-cert', 'certificate that proves the host names of this server to clients, in PEM'),
  pemOption('--tls-key', 'private key of --tls-cert'),
  pemOption('--tls-ca', 'clients must present a certificate of this authority'),
];

const insecureOption = () =>
  new Option('--insecure', 'listen without TLS at addresses that other machines can reach');

const configOption = () =>
  new Option(
    '--config <file>',
    'YAML file with values for the other flags; the command line takes precedence',
  ).argParser(withUsageError(parseFile));

function parseUrl(text: string): string {
  if (isHttpUrl(text)) return text;
  throw new RangeError('Expected a URL, for example http://localhost:4318');
}

function parseRatio(text: string): number {
  if (/^[01](\.\d+)?$/.test(text) && Number(text) <= 1) return Number(text);
  throw new RangeError('Expected a number from 0 to 1, for example 0.01');
}

const traceOptions = (): Option[] => [
  new Option('--trace-endpoint <url>', 'send traces to this receiver of OTLP over HTTP; none if absent')
    .env('SYNOD_TRACE_ENDPOINT')
    .argParser(withUsageError(parseUrl)),
  new Option('--trace-ratio <ratio>', 'share of the calls without a traceparent that are traced')
    .env('SYNOD_TRACE_RATIO')
    .default(defaultTraceRatio)
    .argParser(withUsageError(parseRatio)),
];

/** How a replica finds its cluster. */
const clusterOptions = (): Option[] => [
  new Option('--id <id>', 'id of this replica; optional with primary-backup').argParser(
    withUsageError(parseId),
  ),
  new Option(
    '--peers <list>',
    'addresses for peers of all replicas, including this one: 1=HOST:PORT,2=HOST:PORT,…; not with primary-backup',
  ).argParser(withUsageError(parsePeers)),
  new Option(
    '--join <addresses>',
    'join a running cluster, in place of --id and --peers: comma-separated addresses of some members',
  )
    .conflicts(['id', 'peers', 'clusterId', 'engine'])
    .argParser(withUsageError(parseEndpoints)),
];

export const serveOptions = (): Option[] => [
  configOption(),
  ...clusterOptions(),
  new Option('--view-service <address>', 'primary-backup: address of the view service')
    .default(viewServiceAddress(defaultPort))
    .argParser(withUsageError(parseEndpoint)),
  new Option('--address <address>', 'primary-backup: address advertised to clients, and name of the server')
    .default(`127.0.0.1:${defaultPort}`)
    .argParser(withUsageError(parseEndpoint)),
  new Option(
    '--peer-listen <address>',
    'listen address for peers, if it differs from the own address in --peers; with --join 100 ports above --listen if absent',
  ).argParser(withUsageError(parseListen)),
  new Option(
    '--listen <address>',
    'listen address for clients; 100 ports below the own address in --peers if absent',
  ).argParser(withUsageError(parseListen)),
  new Option(
    '--advertise <address>',
    'address at which clients reach this replica; --listen if absent',
  ).argParser(withUsageError(parseEndpoint)),
  new Option(
    '--cluster-id <id>',
    'id of the cluster, the same on all replicas; derived from engine and peers if absent',
  ).argParser(withUsageError(parseClusterId)),
  engineOption(),
  electionTimeoutOption(),
  pingIntervalOption(),
  new Option('--data-dir <directory>', 'data directory of the replica; data-ID if absent')
    .default(undefined, 'data-ID')
    .conflicts('inMemory')
    .argParser(withUsageError(parseDirectory)),
  inMemoryOption(),
  new Option(
    '--rebuild',
    'start although the data directory is quarantined: keep its votes, fetch its state from peers',
  ).conflicts('inMemory'),
  new Option(
    '--hold-state-version',
    'keep the cluster at its current state version, so that the previous release can still run it',
  ),
  new Option(
    '--log-limit-slots <count>',
    'log slots retained for a disconnected replica, which needs a snapshot beyond this limit',
  )
    .default(defaultLogLimitSlots)
    .argParser(withUsageError((text) => parseWholeNumber(text, 1, 1_000_000_000))),
  new Option('--log-limit-bytes <size>', 'the same limit in bytes: 1048576, 16MiB')
    .default(defaultLogLimitBytes, formatSize(defaultLogLimitBytes))
    .argParser(withUsageError(parseSize)),
  new Option(
    '--reads <path>',
    'path of linearizable reads: ask a majority for the read index, or append the read to the log',
  )
    .default('barrier')
    .choices(readPaths),
  ...serverTlsOptions(),
  pemOption('--peer-tls-cert', 'certificate that proves to the other replicas that this is one of them'),
  pemOption('--peer-tls-key', 'private key of --peer-tls-cert'),
  pemOption('--peer-tls-ca', 'authority of the certificates of the other replicas'),
  insecureOption(),
  new Option(
    '--access <file>',
    'users and what they may do; every client may do everything if absent',
  ).argParser(withUsageError(parseFile)),
  ...traceOptions(),
  logLevelOption('info'),
];

export const viewdOptions = (): Option[] => [
  new Option('--listen <address>', 'listen address')
    .default(viewServiceAddress(defaultPort))
    .argParser(withUsageError(parseListen)),
  pingIntervalOption(),
  deadPingsOption(),
  ...serverTlsOptions(),
  insecureOption(),
  logLevelOption('info'),
];
