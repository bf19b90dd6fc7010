import type { Command } from 'commander';
import { apiVersion } from '../../api/etcd/maintenance.js';
import type { ReadableFile } from '../../etcd-data/bolt-reader.js';
import { EtcdDatabase } from '../../etcd-data/database.js';
import { withFile } from '../../etcd-data/file.js';
import { statusOf, type DatabaseStatus } from '../../etcd-data/status.js';
import { defaultEngine, version as synodVersion } from '../../server/defaults.js';
import { newMemberDirectory } from '../../server/layout.js';
import { restoreSnapshot, type RestoreOptions } from '../../server/restore/restore.js';
import { exitCodes, storageFailure, wrongUsage, type ExitCode } from '../errors.js';
import { describeSystemError, formatSize } from '../format.js';
import { joinLines } from '../layout.js';
import { fileFailure, withProgress, type ShowProgress } from '../snapshot/commands.js';
import { printResult, type Terminal } from '../terminal.js';
import { clusterTokenOf, dataDirectoryOf, initialMembers, ownMember } from './members.js';
import { Settings } from './settings.js';

interface RestoreFlags {
  readonly bumpRevision: number;
}

/** @throws CommandFailure */
export async function restoreCommand(
  path: string,
  { bumpRevision }: RestoreFlags,
  terminal: Terminal,
  command: Command,
): Promise<ExitCode> {
  const settings = new Settings(
    new Map(
      command.options.map((option) => [
        option.name(),
        String(command.getOptionValue(option.attributeName()) ?? ''),
      ]),
    ),
  );
  if (bumpRevision > 0 !== settings.isOn('mark-compacted'))
    throw wrongUsage('--bump-revision and --mark-compacted must be specified together');
  const instead = settings.replaced.get('wal-dir');
  if (instead !== undefined) terminal.note(`--wal-dir has no effect: ${instead}`);
  const peers = initialMembers(settings);
  const dataDirectory = dataDirectoryOf(settings);
  const options: RestoreOptions = {
    ...{ path, peers, bumpRevision },
    dataDirectory: await newMemberDirectory(dataDirectory).catch((error: unknown) => {
      throw fileFailure(error, path);
    }),
    id: ownMember(settings, peers).id,
    engine: defaultEngine,
    clusterToken: clusterTokenOf(settings),
    hashCheck: settings.isOn('skip-hash-check') ? 'skipped' : 'required',
  };
  const { keys, revision } = await withProgress({}, terminal, (show) =>
    restoreSnapshot({
      ...options,
      onProgress: (bytes, phase) => show(`${phase === 'reading' ? 'read' : 'wrote'} ${formatSize(bytes)}`),
    }),
  ).catch((error: unknown) => {
    throw fileFailure(error, path);
  });
  terminal.note(`restored ${keys} keys at revision ${revision} to ${dataDirectory}`);
  return exitCodes.done;
}

export function versionCommand(_flags: object, terminal: Terminal): ExitCode {
  const minor = apiVersion.split('.', 2).join('.');
  terminal.out(`etcdutl version: ${apiVersion}\nAPI version: ${minor}\nSynod version: ${synodVersion}\n`);
  return exitCodes.done;
}

/** A success would make a runbook believe that space was freed. @throws CommandFailure */
export function defragCommand(): never {
  throw wrongUsage(
    'a stopped member cannot be defragmented; start it and run `etcdctl defrag`, during which it serves',
  );
}

/** In powers of 1,000, as etcdutl prints it. */
function decimalSize(bytes: number): string {
  const power = Math.floor(Math.log10(bytes) / 3);
  const count = Math.round((10 * bytes) / 1000 ** power) / 10;
  return `${count.toFixed(count < 10 ? 1 : 0)} ${['B', 'kB', 'MB', 'GB', 'TB'][power]}`;
}

function linesOf(
  { hash, revision, totalKey, totalSize, version = '' }: DatabaseStatus,
  format: string,
): string[] {
  if (format === 'fields')
    return Object.entries({
      Hash: hash,
      Revision: revision,
      Keys: totalKey,
      Size: totalSize,
      Version: version,
    }).map(([name, value]) => `"${name}" : ${value}`);
  const cells = [hash.toString(16), String(revision), String(totalKey), decimalSize(totalSize), version];
  if (format !== 'table') return [cells.join(', ')];
  const titles = ['HASH', 'REVISION', 'TOTAL KEYS', 'TOTAL SIZE', 'VERSION'];
  const widths = titles.map((title, column) => Math.max(title.length, cells[column]?.length ?? 0));
  const rule = `+${widths.map((width) => '-'.repeat(width + 2)).join('+')}+`;
  const row = (texts: readonly string[]): string =>
    `| ${texts.map((text, column) => text.padStart(widths[column] ?? 0)).join(' | ')} |`;
  return [rule, row(titles), rule, row(cells), rule];
}

async function readStatus(file: ReadableFile, show: ShowProgress): Promise<DatabaseStatus> {
  let verb = 'hashed';
  let bytes = 0;
  const read: ReadableFile['read'] = (offset, length) => {
    bytes = Math.min(bytes + length, file.bytes);
    show(`${verb} ${formatSize(bytes)} of ${formatSize(file.bytes)}`);
    return file.read(offset, length);
  };
  const database = await EtcdDatabase.open({ bytes: file.bytes, read });
  verb = 'read';
  bytes = 0;
  return statusOf(database);
}

/** @throws CommandFailure */
export async function statusCommand(
  path: string,
  _flags: object,
  terminal: Terminal,
  command: Command,
): Promise<ExitCode> {
  const { writeOut } = command.optsWithGlobals<{ readonly writeOut: string }>();
  const status = await withProgress({}, terminal, (show) =>
    withFile(path, (file) => readStatus(file, show)),
  ).catch((error: unknown) => {
    throw storageFailure(`${path} is not an intact snapshot in etcd's format: ${describeSystemError(error)}`);
  });
  return printResult(terminal, { json: writeOut === 'json' }, status, joinLines(linesOf(status, writeOut)));
}
