// The file of `--connections`. It supplies the flags with which a command reaches Synod, and those with which a move reaches etcd.

import { Option, type Command } from 'commander';
import { dirname, resolve } from 'node:path';
import { parseAddress, splitEndpoint } from '../../rpc/address.js';
import { wrongUsage } from '../errors.js';
import { connectionOptions, defaultTimeoutMs, fileOption, valueOption } from '../flags.js';
import type { Terminal } from '../terminal.js';
import { readConfig, type FileFormat } from './file.js';

const synodSettings = ['endpoints', 'ca', 'cert', 'key', 'token-file', 'user', 'password-file'];

/** The word that replaces `etcd` in the flags of a command. Other commands have a `--from` or `--to` with another meaning. */
const etcdSides = new Map([
  ['migrate', 'from'],
  ['migrate-back', 'to'],
]);

/** Each setting of a login, and the flag of the other kind of login, which replaces it. */
const replacingFlags = new Map([
  ['token-file', 'user'],
  ['user', 'token-file'],
  ['password-file', 'token-file'],
]);

/** @throws RangeError */
function checkedUrls(text: string): string {
  for (const url of text.split(',')) parseAddress(splitEndpoint(url.trim()).address);
  return text;
}

function fileFormat(): FileFormat {
  const options = [
    ...connectionOptions(defaultTimeoutMs).filter((option) => synodSettings.includes(option.name())),
    valueOption('--etcd <addresses>', '', checkedUrls),
    fileOption('--etcd-ca', ''),
    fileOption('--etcd-cert', ''),
    fileOption('--etcd-key', ''),
    new Option('--etcd-user <name>'),
    fileOption('--etcd-password-file', ''),
  ];
  const settings = new Map(options.map((option) => [option.name(), option]));
  const adviceOn = (name: string): string =>
    settings.has(`${name}-file`)
      ? `put the secret into a file of its own, and name that in ${name}-file`
      : `the settings are ${[...settings.keys()].join(', ')}`;
  return { settings, example: 'endpoints: 127.0.0.1:7101', adviceOn };
}

/** Returns the values by the names of their settings, with absolute paths. @throws CommandFailure */
async function readConnections(path: string): Promise<ReadonlyMap<string, unknown>> {
  const format = fileFormat();
  const written = await readConfig(path, format);
  const values = new Map<string, unknown>();
  for (const [name, option] of format.settings) {
    const value = written.get(option.attributeName());
    const isPath = typeof value === 'string' && option.flags.endsWith('<file>');
    if (value !== undefined) values.set(name, isPath ? resolve(dirname(path), value) : value);
  }
  if (values.has('user') && values.has('token-file'))
    throw wrongUsage(`${path}: user and token-file exclude each other; remove one`);
  if (values.has('etcd-password-file') && !values.has('etcd-user'))
    throw wrongUsage(`${path}: etcd-password-file requires etcd-user`);
  return values;
}

/** Sets the flags of a parsed command that neither its command line nor the environment has given. @throws CommandFailure */
export async function applyConnections(command: Command, path: string, terminal: Terminal): Promise<void> {
  const side = etcdSides.get(command.name()) ?? 'etcd';
  const optionNamed = (name: string | undefined): Option | undefined =>
    command.options.find((option) => option.name() === name);
  const sourceOf = (option: Option | undefined): string | undefined =>
    option && command.getOptionValueSource(option.attributeName());
  const isGiven = (option: Option | undefined): boolean => ['cli', 'env'].includes(sourceOf(option) ?? '');

  for (const [name, value] of await readConnections(path)) {
    const option = optionNamed(name.replace(/^etcd/, side));
    if (option === undefined) continue;
    const winner = [option, optionNamed(replacingFlags.get(name))].find(isGiven);
    if (winner === undefined) {
      command.setOptionValueWithSource(option.attributeName(), value, 'config');
      continue;
    }
    // A forgotten variable would lead a move to another cluster than the file names.
    const given = String(command.getOptionValue(winner.attributeName()));
    const isSame = [given, resolve(given)].includes(String(value));
    if (sourceOf(winner) === 'env' && !isSame)
      terminal.note(`warning: ${winner.envVar} overrides ${name} in ${path}`);
  }
}
