// The file of `--connections`. It supplies the flags with which a command reaches Synod, and those with which a move reaches etcd.

import { Option, type Command } from 'commander';
import { dirname, resolve } from 'node:path';
import { parseAddress, splitEndpoint } from '../../rpc/address.js';
import { wrongUsage } from '../errors.js';
import { connectionOptions, defaultTimeoutMs, fileOption, valueOption } from '../flags.js';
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

/** Where a flag can come from, the strongest first. `shell` is the command line of `synod shell`. */
const sources = ['cli', 'shell', 'env'];

/**
 * Completes the flags of a parsed command from its file. The file replaces all settings from weaker sources than the one that names it,
 * because those can be the addresses and credentials of another cluster.
 * @throws CommandFailure
 */
export async function applyConnections(command: Command, path: string): Promise<void> {
  const side = etcdSides.get(command.name()) ?? 'etcd';
  const optionNamed = (name: string | undefined): Option | undefined =>
    command.options.find((option) => option.name() === name?.replace(/^etcd/, side));
  const sourceOf = (option: Option | undefined): string =>
    (option && command.getOptionValueSource(option.attributeName())) ?? 'default';
  const valueOf = (option: Option | undefined): unknown =>
    option && command.getOptionValue(option.attributeName());
  const fileSource = sourceOf(optionNamed('connections'));
  const weaker = sources.slice(sources.indexOf(fileSource) + 1);
  const values = await readConnections(path);

  const hasOwnAddress = values.has('endpoints') || sourceOf(optionNamed('view-service')) === 'cli';
  if (!hasOwnAddress && weaker.includes(sourceOf(optionNamed('endpoints'))))
    throw wrongUsage(`${path} does not say which cluster is meant; add endpoints to it, or pass --endpoints`);
  for (const option of [...synodSettings, 'view-service'].map(optionNamed))
    if (option !== undefined && weaker.includes(sourceOf(option)))
      command.setOptionValueWithSource(option.attributeName(), option.defaultValue, 'default');

  for (const [name, value] of values) {
    const option = optionNamed(name);
    if (option === undefined) continue;
    const winner = [option, optionNamed(replacingFlags.get(name))].find((one) =>
      sources.includes(sourceOf(one)),
    );
    const given = String(valueOf(winner));
    if (winner === undefined) command.setOptionValueWithSource(option.attributeName(), value, 'config');
    else if (sourceOf(winner) === 'env' && ![given, resolve(given)].includes(String(value)))
      throw wrongUsage(
        `${winner.envVar} contradicts ${name} in ${path}, which SYNOD_CONNECTIONS names; unset one of the variables`,
      );
  }

  if (fileSource === 'env') return;
  command.setOptionValueWithSource('ignoresVariables', true, 'config');
  for (const prefix of ['', 'etcd-'])
    if (
      valueOf(optionNamed(`${prefix}user`)) !== undefined &&
      valueOf(optionNamed(`${prefix}password-file`)) === undefined
    )
      throw wrongUsage(
        `--connections takes no password from the environment; add ${prefix}password-file to ${path}, or pass its flag`,
      );
}
