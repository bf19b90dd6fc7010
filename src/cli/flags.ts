import { InvalidArgumentError, Option, type Command } from 'commander';
import type { EngineName } from '../replica/engine/engine.js';
import { formatAddress, parseAddress, splitEndpoint, withoutScheme } from '../rpc/address.js';
import { errorMessage } from '../runtime/errors.js';
import type { MemberOption } from '../bootstrap/members.js';
import { settings } from '../bootstrap/settings.js';
import { wrongUsage } from './errors.js';
import { formatDuration, parseDuration } from './format.js';

/** Log levels, from most to least verbose. */
export const logLevels = ['trace', 'debug', 'info', 'warn', 'error', 'silent'] as const;
export type LogLevel = (typeof logLevels)[number];

export const votingEngines = ['paxos', 'omnipaxos'] as const satisfies readonly EngineName[];
export const anyEngines = settings.engine.value.choices;

/** The choice of `sim --engine` that runs each engine in turn. */
export const allEngines = 'all';
export const highestSeed = 2 ** 32 - 1;

/** Defaults of `dev`, and of the clients that connect to it. */
export const defaultPort = 7101;
export const defaultReplicaCount = 3;
export const defaultDirectory = 'data';
/** `dev` runs all replicas on one machine. */
const replicaCountLimit = 15;

export const loopbackAddresses = (port: number, count: number): string[] =>
  Array.from({ length: count }, (_, index) => `127.0.0.1:${port + index}`);

/** Address of the view service of `dev`: one port below the first replica. */
export const viewServiceAddress = (port: number): string => `127.0.0.1:${port - 1}`;

/** Turns errors of a parser into usage errors, which name the option and its argument. */
export function withUsageError<Value>(parse: (text: string) => Value): (text: string) => Value {
  return (text) => {
    try {
      return parse(text);
    } catch (error) {
      throw new InvalidArgumentError(errorMessage(error));
    }
  };
}

/** Parses an address to connect to, in canonical form. @throws RangeError */
export function parseEndpoint(text: string): string {
  const address = parseAddress(text.trim());
  if (address.kind === 'tcp' && address.port === 0) {
    throw new RangeError(`"${text}" needs a port from 1 to 65535`);
  }
  return formatAddress(address);
}

/** @throws RangeError */
export function parseEndpoints(text: string): string[] {
  const endpoints = text.split(',').map(parseEndpoint);
  const duplicate = endpoints.find((endpoint, index) => endpoints.indexOf(endpoint) !== index);
  if (duplicate !== undefined) throw new RangeError(`${duplicate} is listed twice`);
  return endpoints;
}

/** Checks addresses or URLs. The schemes stay until `removeSchemes` has compared them with --ca. @throws RangeError */
function parseClientEndpoints(text: string): string[] {
  const endpoints = text.split(',').map((endpoint) => endpoint.trim());
  parseEndpoints(endpoints.map((endpoint) => splitEndpoint(endpoint).address).join());
  return endpoints;
}

/** Replaces the URLs in `connectionOptions` by canonical addresses, once all flags are known. @throws CommandFailure */
export function removeSchemes(command: Command): void {
  const flags = command.opts<{ endpoints?: string[]; viewService?: string; ca?: string }>();
  if (flags.endpoints === undefined) return;
  const addressOf = (endpoint: string): string =>
    parseEndpoint(withoutScheme(endpoint.trim(), flags.ca !== undefined, '--ca'));
  try {
    flags.endpoints = flags.endpoints.map(addressOf);
    if (flags.viewService !== undefined) flags.viewService = addressOf(flags.viewService);
  } catch (error) {
    throw wrongUsage(errorMessage(error));
  }
}

/** Returns a parser of the integers in a range, which throws RangeError. */
export const integer =
  (lowest: number, highest = Number.MAX_SAFE_INTEGER) =>
  (text: string): number => {
    const value = /^\d+$/.test(text) ? Number(text) : NaN;
    if (value >= lowest && value <= highest) return value;
    throw new RangeError(`Expected a whole number from ${lowest} to ${highest}`);
  };

export const parseId = integer(1);

/** @throws RangeError */
export function parseRevision(text: string): number {
  if (/^\d+$/.test(text) && Number.isSafeInteger(Number(text))) return Number(text);
  throw new RangeError('Expected a revision, such as 1200');
}

/** Parses `1=HOST:PORT,2=…`. @throws RangeError */
export function parsePeers(text: string): MemberOption[] {
  return text.split(',').map((entry) => {
    const [, id, address] = /^\s*(\d+)=(.+)$/.exec(entry) ?? [];
    if (id === undefined || address === undefined) {
      throw new RangeError(`"${entry}" is not ID=ADDRESS; expected 1=HOST:PORT,2=HOST:PORT,…`);
    }
    return { id: parseId(id), address: parseEndpoint(address) };
  });
}

/** @throws RangeError */
export function parseFile(text: string): string {
  if (text !== '') return text;
  throw new RangeError('Expected the path of a file');
}

/** @throws RangeError */
export function parseDirectory(text: string): string {
  if (text !== '') return text;
  throw new RangeError('Expected the path of a directory');
}

/** A flag with a value. An error of `parse` is a usage error. */
export const valueOption = (flags: string, description: string, parse: (text: string) => unknown): Option =>
  new Option(flags, description).argParser(withUsageError(parse));

export const fileOption = (flag: string, description: string): Option =>
  valueOption(`${flag} <file>`, description, parseFile);

export const durationOption = (flag: string, description: string, defaultMs: number): Option =>
  valueOption(`${flag} <duration>`, description, parseDuration).default(defaultMs, formatDuration(defaultMs));

export const dataDirOption = (description: string): Option =>
  valueOption('--data-dir <directory>', description, parseDirectory);

export const forceOption = (): Option => new Option('--force', 'overwrite an existing file');

export interface EmptyPrefixFlags {
  readonly allowEmptyPrefix?: boolean;
}

export const emptyPrefixOption = (): Option =>
  new Option('--allow-empty-prefix', 'accept an empty prefix, which selects all keys');

/** An empty prefix is usually a variable of a script that is not set. @throws CommandFailure */
export function checkPrefix(prefix: string, { allowEmptyPrefix }: EmptyPrefixFlags): void {
  if (prefix === '' && !allowEmptyPrefix)
    throw wrongUsage(
      'the prefix is empty, and would select all keys; to mean that, add --allow-empty-prefix',
    );
}

export const jsonOption = (): Option => new Option('--json', 'print results and errors as JSON');

export const logLevelOption = (level: LogLevel): Option =>
  new Option('--log-level <level>', 'minimum level of the log on standard error')
    .env('SYNOD_LOG_LEVEL')
    .default(level)
    .choices(logLevels);

const defaultEndpoints = loopbackAddresses(defaultPort, defaultReplicaCount);

/** Options of every command that connects to a running cluster. */
export const connectionOptions = (timeoutMs: number): Option[] => [
  fileOption('--connections', 'YAML file with the addresses and credentials of Synod, and of etcd').env(
    'SYNOD_CONNECTIONS',
  ),
  valueOption(
    '--endpoints <addresses>',
    'comma-separated client addresses or URLs of the replicas',
    parseClientEndpoints,
  )
    .env('SYNOD_ENDPOINTS')
    .default(defaultEndpoints, defaultEndpoints.join(',')),
  new Option(
    '--view-service <address>',
    'primary-backup: view service to ask for the primary, instead of --endpoints',
  ).conflicts('endpoints'),
  fileOption('--ca', 'use TLS, and verify the replicas with this CA certificate').env('SYNOD_CA'),
  fileOption('--cert', 'TLS client certificate').env('SYNOD_CERT'),
  fileOption('--key', 'private key for --cert').env('SYNOD_KEY'),
  fileOption('--token-file', "file that contains the user's access token"),
  new Option('--user <name>', 'log in as this user, instead of --token-file')
    .env('SYNOD_USER')
    .conflicts('tokenFile'),
  fileOption(
    '--password-file',
    "file that contains the user's password; by default it is read from SYNOD_PASSWORD",
  ),
  durationOption('--timeout', 'timeout for each request, such as 500ms, 5s or 1m', timeoutMs),
  jsonOption(),
];

export const defaultTimeoutMs = 5000;

export const clientOptions = (): Option[] => [...connectionOptions(defaultTimeoutMs), logLevelOption('warn')];

export const replicasOption = (description: string): Option =>
  valueOption('--replicas <count>', description, integer(1, replicaCountLimit));

export const portOption = (description: string): Option =>
  valueOption('--port <port>', description, integer(1, 65_535)).default(defaultPort);

/** Returns a parser that collects the values of a repeated flag or argument. */
export function repeated<Value>(
  parse: (text: string) => Value,
): (text: string, before: Value[] | undefined) => Value[] {
  return (text, before = []) => [...before, withUsageError(parse)(text)];
}
