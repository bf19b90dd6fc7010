import { readFile } from 'node:fs/promises';
import { parse } from 'yaml';
import { z } from 'zod';
import { errorMessage } from '../../runtime/errors.js';
import { decodeText } from '../../runtime/text.js';
import { wrongUsage } from '../errors.js';
import { describeSystemError } from '../format.js';
import { isKnown, isOff, isSwitch, mappedFlags, refusedFlags } from './flag-table.js';

function parseSwitch(text: string): boolean {
  if (/^(true|t|1|yes|on)$/i.test(text)) return true;
  if (/^(false|f|0|no|off)$/i.test(text)) return false;
  throw new RangeError('Expected true or false');
}

/** The settings of etcd by the names of their flags. An empty value counts as absent. All methods throw `CommandFailure`. */
export class Settings {
  /** @param unknown variables and keys of the file, which are no error in etcd */
  constructor(
    private readonly values: ReadonlyMap<string, string>,
    readonly unknown: readonly string[] = [],
  ) {
    for (const [name, value] of values) {
      const remedy = refusedFlags.get(name);
      if (remedy !== undefined && !isOff(value)) throw wrongUsage(`--${name} is not supported: ${remedy}`);
    }
  }

  get ignored(): string[] {
    return [...this.values.keys()].filter((name) => !mappedFlags.has(name) && !refusedFlags.has(name));
  }

  text(name: string): string | undefined {
    const text = this.values.get(name);
    return text === '' ? undefined : text;
  }

  parsed<Value>(name: string, parseText: (text: string) => Value): Value | undefined {
    const text = this.text(name);
    try {
      return text === undefined ? undefined : parseText(text);
    } catch (error) {
      throw wrongUsage(`invalid value ${JSON.stringify(text)} for --${name}: ${errorMessage(error)}`);
    }
  }

  list<Value>(name: string, parseItem: (text: string) => Value): Value[] | undefined {
    return this.parsed(name, (text) =>
      [...new Set(text.split(',').map((item) => item.trim()))].map(parseItem),
    );
  }

  isOn(name: string): boolean {
    return this.parsed(name, parseSwitch) ?? false;
  }
}

/** Parses as Go does: one dash or two, and the value after `=` or in the next argument. */
function parseFlags(commandLine: readonly string[]): Map<string, string> {
  const values = new Map<string, string>();
  const rest = [...commandLine];
  for (let word = rest.shift(); word !== undefined; word = rest.shift()) {
    const [, name, attached] = /^--?([^=]+)(?:=(.*))?$/s.exec(word) ?? [];
    if (name === undefined) throw wrongUsage(`unexpected argument ${JSON.stringify(word)}`);
    if (!isKnown(name)) throw wrongUsage(`unknown flag --${name}`);
    // The groups of ignored flags have both kinds.
    const standsAlone = isSwitch(name) || (!mappedFlags.has(name) && /^--?[a-z]/.test(rest[0] ?? '-end'));
    const value = attached ?? (standsAlone ? 'true' : rest.shift());
    if (value === undefined) throw wrongUsage(`--${name} needs a value`);
    values.set(name, value);
  }
  return values;
}

const value = z.union([z.string(), z.array(z.string()).transform((items) => items.join(','))]);
const document = z.record(z.string(), z.union([value, z.record(z.string(), value)]));

/** The flag for a key below `client-transport-security` or `peer-transport-security`. */
function nestedName(section: string, key: string): string {
  const side = /^(client|peer)-transport-security$/.exec(section)?.[1];
  if (side === undefined) return `${section}.${key}`;
  if (key.startsWith('allowed-')) return `${side}-cert-${key}`;
  return side === 'peer' || key === 'crl-file' ? `${side}-${key}` : key;
}

async function fromFile(path: string): Promise<Settings> {
  let content: unknown;
  try {
    // Every value stays text, so that a name such as 007 is not changed.
    content = parse(decodeText(await readFile(path)), { schema: 'failsafe', logLevel: 'error' });
  } catch (error) {
    throw wrongUsage(`${path}: ${describeSystemError(error).split('\n')[0]}`);
  }
  const { data, error } = document.safeParse(content);
  if (data === undefined)
    throw wrongUsage(
      `${[path, ...(error.issues[0]?.path ?? [])].join(': ')}: expected settings of the form "name: value"`,
    );
  const entries = Object.entries(data)
    .flatMap(([name, given]): [string, string][] =>
      typeof given === 'string'
        ? [[name, given]]
        : Object.entries(given).map(([key, text]) => [nestedName(name, key), text]),
    )
    .filter(([, text]) => !['', '~', 'null'].includes(text))
    .map(([name, text]): [string, string] => [
      name,
      name.endsWith('notify-interval') && /^\d+$/.test(text) ? `${text}ns` : text,
    ]);
  const unknown = entries.map(([name]) => name).filter((name) => !isKnown(name));
  if (unknown.includes('client-cert-allowed-cn'))
    throw wrongUsage(`${path}: allowed-cn is not supported for clients; enable authentication instead`);
  return new Settings(new Map(entries.filter(([name]) => isKnown(name))), unknown);
}

/** As in etcd, a configuration file replaces all flags and variables. @throws CommandFailure */
export async function readSettings(
  commandLine: readonly string[],
  environment: NodeJS.ProcessEnv,
): Promise<Settings> {
  const values = parseFlags(commandLine);
  if (values.has('version')) return new Settings(values);
  const path = values.get('config-file') ?? environment['ETCD_CONFIG_FILE'] ?? '';
  if (path !== '') return fromFile(path);
  const unknown: string[] = [];
  for (const [variable, text = ''] of Object.entries(environment)) {
    // Images use ETCD_VERSION for other purposes.
    if (!variable.startsWith('ETCD_') || text === '' || variable === 'ETCD_VERSION') continue;
    const name = variable.slice('ETCD_'.length).toLowerCase().replaceAll('_', '-');
    if (values.has(name)) throw wrongUsage(`${variable} conflicts with --${name}; set only one of them`);
    if (isKnown(name)) values.set(name, text);
    else unknown.push(variable);
  }
  return new Settings(values, unknown);
}
