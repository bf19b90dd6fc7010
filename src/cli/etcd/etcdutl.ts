import type { Command } from 'commander';
import { apiVersion } from '../../api/etcd/maintenance.js';
import type { ReadableFile } from '../../etcd-data/bolt-reader.js';
import { EtcdDatabase } from '../../etcd-data/database.js';
import { withFile } from '../../etcd-data/file.js';
import { statusOf, type DatabaseStatus } from '../../etcd-data/status.js';
import { checkInterruption, describeSystemError } from '../../runtime/errors.js';
import { defaultEngine, version as synodVersion } from '../../bootstrap/defaults.js';
import { excludeEtcd } from '../../nodejs/directory.js';
import { foundersAdvice } from '../../server/founders.js';
import { newMemberDirectory } from '../../bootstrap/layout.js';
import { restoreSnapshot, type RestoreOptions } from '../../backup/restore/restore.js';
import { exitCodes, storageFailure, wrongUsage, type ExitCode } from '../errors.js';
import { formatSize } from '../format.js';
import { fileFailure, withProgress, type ShowProgress } from '../snapshot/commands.js';
import { refuseContinuedFile } from '../snapshot/continued-file.js';
import type { Terminal } from '../terminal.js';
import { clusterTokenOf, dataDirectoryOf, initialMembers, ownMember } from './members.js';
import { Settings } from './settings.js';
import { writeOut, type Column } from './write-out.js';

interface RestoreFlags {
  readonly bumpRevision: number;
  readonly ignoreArchive?: boolean;
}

/** The commands of etcdutl have one code for all signals. */
export function reportInterruption(terminal: Terminal): ExitCode {
  terminal.note('interrupted');
  return exitCodes.interrupted;
}

/** @throws CommandFailure */
export async function restoreCommand(
  path: string,
  { bumpRevision, ignoreArchive }: RestoreFlags,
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
  if (!ignoreArchive)
    await refuseContinuedFile(path, {
      latest: (directory, history) =>
        `run \`synod snapshot restore ${directory} --at latest${history} --format etcd --data-dir latest\`, and restore latest/snapshot.db`,
      fileOnly: '--ignore-archive',
    }).catch((error: unknown) => {
      throw fileFailure(error, path);
    });
  const options: RestoreOptions = {
    ...{ path, peers, bumpRevision },
    dataDirectory: await newMemberDirectory(dataDirectory).catch((error: unknown) => {
      throw fileFailure(error, path);
    }),
    id: ownMember(settings, peers).id,
    engine: defaultEngine,
    clusterToken: clusterTokenOf(settings),
    skipsHashCheck: settings.isOn('skip-hash-check'),
  };
  const restored = await withProgress({}, terminal, (show) =>
    restoreSnapshot({
      ...options,
      onProgress: (bytes, phase) => {
        checkInterruption(terminal.interrupted);
        show(`${phase === 'reading' ? 'read' : 'wrote'} ${formatSize(bytes)}`);
      },
    }),
  ).catch((error: unknown) => {
    if (terminal.interrupted.aborted) return undefined;
    throw fileFailure(error, path);
  });
  if (restored === undefined) return reportInterruption(terminal);
  await excludeEtcd(options.dataDirectory);
  terminal.note(`restored ${restored.keys} keys at revision ${restored.revision} to ${dataDirectory}`);
  const advice = foundersAdvice(peers.length);
  if (advice !== undefined) terminal.note(advice);
  return exitCodes.done;
}

export function versionCommand(_flags: object, terminal: Terminal): ExitCode {
  const minor = apiVersion.split('.', 2).join('.');
  terminal.out(`etcdutl version: ${apiVersion}\nAPI version: ${minor}\nSynod version: ${synodVersion}\n`);
  return exitCodes.done;
}

/** In powers of 1,000, as etcdutl prints it. */
function decimalSize(bytes: number): string {
  const power = Math.floor(Math.log10(bytes) / 3);
  const count = Math.round((10 * bytes) / 1000 ** power) / 10;
  return `${count.toFixed(count < 10 ? 1 : 0)} ${['B', 'kB', 'MB', 'GB', 'TB'][power]}`;
}

const columnsOf = ({ hash, revision, totalKey, totalSize, version = '' }: DatabaseStatus): Column[] => [
  { field: 'Hash', value: hash, cell: hash.toString(16) },
  { field: 'Revision', value: revision },
  { field: 'Keys', title: 'Total keys', value: totalKey },
  { field: 'Size', title: 'Total size', value: totalSize, cell: decimalSize(totalSize) },
  { field: 'Version', value: version },
];

async function readStatus(
  file: ReadableFile,
  show: ShowProgress,
  signal: AbortSignal,
): Promise<DatabaseStatus> {
  let verb = 'hashed';
  let bytes = 0;
  const showProgress = (): void => show(`${verb} ${formatSize(bytes)} of ${formatSize(file.bytes)}`);
  const read: ReadableFile['read'] = (offset, length) => {
    signal.throwIfAborted();
    bytes = Math.min(bytes + length, file.bytes);
    showProgress();
    return file.read(offset, length);
  };
  const database = await EtcdDatabase.open({ bytes: file.bytes, read });
  verb = 'read';
  bytes = 0;
  showProgress();
  return statusOf(database);
}

/** @throws CommandFailure */
export async function statusCommand(
  path: string,
  _flags: object,
  terminal: Terminal,
  command: Command,
): Promise<ExitCode> {
  const status = await withProgress({}, terminal, (show) =>
    withFile(path, (file) => readStatus(file, show, terminal.interrupted)),
  ).catch((error: unknown) => {
    if (terminal.interrupted.aborted) return undefined;
    throw storageFailure(`${path} is not an intact snapshot in etcd's format: ${describeSystemError(error)}`);
  });
  if (status === undefined) return reportInterruption(terminal);
  return writeOut(terminal, command, status, columnsOf(status));
}
