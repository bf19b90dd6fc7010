import { errorMessage } from '../../runtime/errors.js';
import { wrongUsage } from '../errors.js';
import { readConfigFile, type Given } from './config-file.js';
import { isKnown, isOff, isSwitch, mappedFlags, refusedFlags, replacementOf } from './flag-table.js';
import { parseSwitch } from './values.js';

/** The settings of etcd by the names of their flags. An empty value counts as absent. All methods throw `CommandFailure`. */
export class Settings {
  /** The settings that do not apply as given, each with what holds instead. It grows as the settings are read. */
  readonly replaced = new Map<string, string>();

  /** @param unknown variables and keys of the file, which are no error in etcd */
  constructor(
    private readonly values: ReadonlyMap<string, Given>,
    readonly unknown: readonly string[] = [],
  ) {
    for (const name of values.keys()) {
      const value = this.text(name) ?? '';
      const remedy = refusedFlags.get(name);
      if (remedy !== undefined && !isOff(name, value))
        throw wrongUsage(`--${name} is not supported: ${remedy}`);
      const instead = replacementOf(name);
      if (instead !== undefined && value !== '') this.replaced.set(name, instead);
    }
  }

  /** Whether a setting is present, with an empty value. */
  isEmpty(name: string): boolean {
    return this.values.get(name) === '';
  }

  text(name: string): string | undefined {
    const text = this.values.get(name)?.toString();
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

  /** Skips empty items. A list without any other is an error, because an absent list can allow everything. */
  list<Value>(name: string, parseItem: (text: string) => Value): Value[] | undefined {
    return this.parsed(name, (text) => {
      const given = this.values.get(name);
      const items = (typeof given === 'object' ? given : text.split(',')).map((item) => item.trim());
      if (items.every((item) => item === '')) throw new RangeError('Expected at least one item');
      return [...new Set(items)].filter((item) => item !== '').map(parseItem);
    });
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
    if (word === '--' && rest.length === 0) break;
    const [, name, attached] = /^--?([^=]+)(?:=(.*))?$/s.exec(word) ?? [];
    if (word === 'gateway' || word === 'grpc-proxy')
      throw wrongUsage(`etcd ${word} is not supported: point the clients at the members`);
    if (name === undefined) throw wrongUsage(`unexpected argument ${JSON.stringify(word)}`);
    if (!isKnown(name)) throw wrongUsage(`unknown flag --${name}`);
    // The groups of ignored flags have both kinds.
    const standsAlone =
      isSwitch(name) || (!mappedFlags.has(name) && /^(--?[a-z]|--$)/.test(rest[0] ?? '-end'));
    const value = attached ?? (standsAlone ? 'true' : rest.shift());
    if (value === undefined) throw wrongUsage(`--${name} needs a value`);
    values.set(name, value);
  }
  return values;
}

/** etcd takes its default list for an absent one, also if it is written out, and then makes the list from the name of the member. */
function settingsOf(values: Map<string, Given>, unknown: readonly string[]): Settings {
  const isRenamed = ![undefined, '', 'default'].includes(values.get('name')?.toString());
  if (isRenamed && values.get('initial-cluster') === 'default=http://localhost:2380')
    values.delete('initial-cluster');
  return new Settings(values, unknown);
}

/** As in etcd, a configuration file replaces all flags and variables. @throws CommandFailure */
export async function readSettings(
  commandLine: readonly string[],
  environment: NodeJS.ProcessEnv,
): Promise<Settings> {
  const values = parseFlags(commandLine);
  const version = new Settings(new Map([['version', values.get('version') ?? '']]));
  if (version.isOn('version')) return version;
  const path = [values.get('config-file'), environment['ETCD_CONFIG_FILE']].find(Boolean);
  if (path !== undefined) return settingsOf(...(await readConfigFile(path)));
  const unknown: string[] = [];
  for (const [variable, text = ''] of Object.entries(environment)) {
    // Images use ETCD_VERSION for other purposes.
    if (!variable.startsWith('ETCD_') || text === '' || variable === 'ETCD_VERSION') continue;
    const name = variable.slice('ETCD_'.length).toLowerCase().replaceAll('_', '-');
    if (!isKnown(name) || !/^[A-Z\d_]+$/.test(variable)) unknown.push(variable);
    else if (values.has(name)) throw wrongUsage(`${variable} conflicts with --${name}; set only one of them`);
    else values.set(name, text);
  }
  return settingsOf(values, unknown);
}
