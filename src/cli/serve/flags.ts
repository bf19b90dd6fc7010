// Derives the flags of `serve`, and their types, from the table of settings.

import { Option } from 'commander';
import { defaultDeadPings } from '../../bootstrap/defaults.js';
import { formatAddress, isHttpUrl, parseAddress } from '../../rpc/address.js';
import { durationMsOf } from '../../runtime/duration.js';
import {
  flagNameOf,
  settingNames,
  settingOf,
  settings,
  type SettingName,
  type SettingValue,
} from '../../bootstrap/settings.js';
import { parseMoment } from '../archive/time.js';
import {
  fileOption,
  integer,
  logLevelOption,
  parseDirectory,
  parseEndpoint,
  parseEndpoints,
  parseFile,
  parseId,
  parsePeers,
  parseRevision,
  valueOption,
  withUsageError,
  type LogLevel,
} from '../flags.js';
import { formatDuration, formatSize, parseDuration, parseSize } from '../format.js';

const deadPingsLimit = 1000;

const parseListen = (text: string): string => formatAddress(parseAddress(text));

function parseClusterId(text: string): string {
  if (/^[\w.-]{1,64}$/.test(text)) return text;
  throw new RangeError('Expected 1 to 64 letters, digits, dots, dashes or underscores');
}

function parseUrl(text: string): string {
  if (isHttpUrl(text)) return text;
  throw new RangeError('Expected a URL, for example http://localhost:4318');
}

function parseRatio(text: string): number {
  if (/^[01](\.\d+)?$/.test(text) && Number(text) <= 1) return Number(text);
  throw new RangeError('Expected a number from 0 to 1, for example 0.01');
}

export interface RestoreMoment {
  /** The seats compare this, because a relative time has another value in each process. */
  readonly text: string;
  /** As the flags `--at` and `--at-revision` of a restore. */
  readonly flags: { readonly at: number | 'latest' } | { readonly atRevision: number };
}

const parseRestoreMoment = (text: string): RestoreMoment => {
  if (/^\d+$/.test(text)) return { text, flags: { atRevision: parseRevision(text) } };
  const at = parseMoment(text);
  return { text: at === 'latest' ? at : text, flags: { at } };
};

function parseQuota(text: string): number {
  if (text === 'auto' || text === '0') return 0;
  return text === '-1' ? -1 : parseSize(text);
}

const parseCount = (text: string, { lowest = 1, highest }: SettingValue): number =>
  integer(lowest, highest)(text);

/** A duration without `lowest` is that of a timer, and at most a day. */
function parseBoundedDuration(text: string, { lowest }: SettingValue): number {
  if (lowest === undefined) return parseDuration(text);
  const durationMs = durationMsOf(text);
  if (durationMs >= lowest) return durationMs;
  throw new RangeError(`Expected at least ${formatDuration(lowest)}`);
}

function parseBoundedSize(text: string, { lowest = 1, highest = Infinity }: SettingValue): number {
  const bytes = parseSize(text);
  if (bytes >= lowest && bytes <= highest) return bytes;
  if (highest === Infinity) throw new RangeError(`Expected at least ${formatSize(lowest)}`);
  throw new RangeError(`Expected a size from ${formatSize(lowest)} to ${formatSize(highest)}`);
}

/** The kinds of values. Each parser throws RangeError. */
const parsers = {
  text: (text: string) => text,
  file: parseFile,
  directory: parseDirectory,
  id: parseId,
  clusterId: parseClusterId,
  address: parseEndpoint,
  addresses: parseEndpoints,
  listen: parseListen,
  peers: parsePeers,
  url: parseUrl,
  moment: parseRestoreMoment,
  ratio: parseRatio,
  count: parseCount,
  cost: parseCount,
  duration: parseBoundedDuration,
  size: parseBoundedSize,
  sizeOrAuto: (text: string) => (text === 'auto' ? 0 : parseSize(text)),
  quota: parseQuota,
};

type Rows = typeof settings;
type Parsed<Row> = Row extends { value: { choices: readonly (infer Choice)[] } }
  ? Choice
  : Row extends { value: { kind: infer Kind extends keyof typeof parsers } }
    ? ReturnType<(typeof parsers)[Kind]>
    : boolean;
type NameWithDefault = {
  [Name in SettingName]: Rows[Name] extends { value: { default: unknown } } ? Name : never;
}[SettingName];
type Values = { readonly [Name in keyof Rows]: Parsed<Rows[Name]> };

export interface ServeFlags extends Omit<Partial<Values> & Pick<Values, NameWithDefault>, 'traceRatio'> {
  readonly config?: string;
  readonly logLevel: LogLevel;
  readonly traceRatio: number | undefined;
}

/** Returns undefined for a switch. */
export function parserOf(name: SettingName): ((text: string) => unknown) | undefined {
  const row = settings[name];
  return 'value' in row ? (text) => parsers[row.value.kind](text, row.value) : undefined;
}

function defaultTextOf({ kind, default: value, defaultText }: SettingValue): string | undefined {
  if (defaultText !== undefined || typeof value !== 'number') return defaultText;
  if (kind === 'duration') return formatDuration(value);
  return kind === 'size' ? formatSize(value) : undefined;
}

/** The flag as the help and errors show it: `--data-dir <directory>`. */
export function usageOf(name: SettingName): string {
  const { value } = settingOf(name);
  const flag = `--${flagNameOf(name)}`;
  return value === undefined ? flag : `${flag} <${value.label ?? value.kind}>`;
}

/** The flag of a setting without its heading, for any command. */
export function settingOption(name: SettingName): Option {
  const { help, value, variable, conflicts = [] } = settingOf(name);
  const option = new Option(usageOf(name), help).conflicts([...conflicts]);
  const parse = parserOf(name);
  if (parse !== undefined) option.argParser(withUsageError(parse));
  if (value !== undefined) option.default(value.default, defaultTextOf(value));
  if (value?.choices !== undefined) option.choices(value.choices);
  return variable === undefined ? option : option.env(variable);
}

export const serveOptions = (): Option[] => [
  fileOption('--config', 'YAML file with values for the other flags; the command line takes precedence'),
  ...settingNames.map((name) => settingOption(name).helpGroup(settingOf(name).heading ?? 'Options:')),
  logLevelOption('info'),
];

/** The flags of the view service, which `dev` also has. */
export const pingOptions = (): Option[] => [
  settingOption('pingInterval'),
  valueOption(
    '--dead-pings <count>',
    'missed pings after which the view service declares a server dead',
    integer(1, deadPingsLimit),
  ).default(defaultDeadPings),
];

export const viewdOptions = (): Option[] => [
  valueOption('--listen <address>', 'address to listen on', parseListen).default(
    settings.viewService.value.default,
  ),
  ...pingOptions(),
  ...(['tlsCert', 'tlsKey', 'tlsCa', 'insecure'] as const).map(settingOption),
  logLevelOption('info'),
];
