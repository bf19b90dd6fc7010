import { access, stat } from 'node:fs/promises';
import type { Command } from 'commander';
import type { EngineName } from '../../replica/engine.js';
import { CallError } from '../../rpc/call-error.js';
import { describeCallError } from '../../rpc/describe-error.js';
import { peerAddressOf } from '../../server/addresses.js';
import { saveDirectory } from '../../server/directory-snapshot.js';
import type { MemberOption } from '../../server/members.js';
import {
  restoreSnapshot,
  saveSnapshot,
  SnapshotError,
  type SnapshotFormat,
} from '../../server/snapshot-save-restore.js';
import { NoSpaceError } from '../../storage/disk.js';
import { StorageFailure } from '../../storage/errors.js';
import { clientCredentials, type CredentialFlags } from '../credentials.js';
import { replicaAddresses } from '../dev/command.js';
import { firstNames, listDirectory, replicaDirectory, writeClusterConfig } from '../dev/directory.js';
import {
  CommandFailure,
  directoryRefused,
  exitCodes,
  storageFailure,
  wrongUsage,
  type ExitCode,
} from '../errors.js';
import { describeSystemError, formatDuration, formatSize } from '../format.js';
import { alignColumns, joinLines } from '../layout.js';
import { startFailure } from '../serve/failure.js';
import { fetchViewStatus, viewLine } from '../status/view-client.js';
import { printResult, whenAborted, type Terminal } from '../terminal.js';

export interface SaveFlags extends CredentialFlags {
  readonly endpoints: readonly string[];
  /** Replaces `endpoints`: the snapshot comes from the primary. */
  readonly viewService?: string;
  /** Milliseconds. */
  readonly timeout: number;
  /** Replaces `endpoints`: the snapshot comes from the data directory of a stopped replica. */
  readonly dataDir?: string;
  readonly json?: boolean;
  readonly format: SnapshotFormat;
  readonly force?: boolean;
}

export interface RestoreFlags {
  readonly dataDir: string;
  readonly id?: number;
  readonly peers?: readonly MemberOption[];
  readonly replicas?: number;
  readonly port: number;
  readonly engine: EngineName;
  readonly bumpRevision?: number;
  readonly json?: boolean;
}

/** @throws CommandFailure */
export async function saveCommand(
  file: string,
  flags: SaveFlags,
  terminal: Terminal,
  command: Command,
): Promise<ExitCode> {
  await requireNewFile(file, flags);
  return flags.dataDir === undefined
    ? saveFromCluster(file, flags, terminal, command.getOptionValueSource('timeout') === 'default')
    : saveFromDirectory(file, flags.dataDir, flags, terminal);
}

async function saveFromCluster(
  file: string,
  flags: SaveFlags,
  terminal: Terminal,
  isTimeoutPerChunk: boolean,
): Promise<ExitCode> {
  const { timeout: timeoutMs, viewService } = flags;
  const endpoints = await snapshotEndpoints(flags, terminal);
  const credentials = await clientCredentials({ ...flags, endpoints });
  const role = viewService === undefined ? '' : `, the primary according to view service ${viewService}`;
  const { through, keys, bytes, digest, endpoint } = await saveFile(file, flags, terminal, (output) =>
    saveSnapshot({
      endpoints,
      credentials,
      timeoutMs,
      isTimeoutPerChunk,
      format: flags.format,
      ...output,
    }).catch((error: unknown) => {
      throw error instanceof CallError
        ? requestFailure(error, endpoints.join(', ') + role, timeoutMs)
        : error;
    }),
  );
  return printFields({ file, through, keys, bytes, digest, endpoint }, flags, terminal);
}

function requestFailure(
  { code, message, reason }: CallError,
  tried: string,
  timeoutMs: number,
): CommandFailure {
  if (code === 'UNAUTHENTICATED' || code === 'PERMISSION_DENIED' || reason === 'SEVERAL_GROUPS')
    return new CommandFailure({ kind: 'refused', message: `${message}; nothing was saved`, reason });
  const last =
    code === 'DEADLINE_EXCEEDED'
      ? `no response within ${formatDuration(timeoutMs)}`
      : describeCallError(message);
  return new CommandFailure({
    kind: 'unreachable',
    message: `no replica sent a snapshot (tried ${tried}; last error: ${last}); nothing was saved`,
  });
}

async function saveFromDirectory(
  file: string,
  dataDir: string,
  flags: SaveFlags,
  terminal: Terminal,
): Promise<ExitCode> {
  const { json } = flags;
  await requireDirectory(dataDir);
  const saved = await saveFile(file, flags, terminal, (output) =>
    saveDirectory(dataDir, { ...output, format: flags.format }),
  );
  const { replica, through, keys, bytes, digest, problems } = saved;
  const trouble = problems.join('; ');
  printFields({ file, replica, through, keys, bytes, digest, ...(json && { trouble }) }, flags, terminal);
  if (json) return exitCodes.done;
  if (trouble !== '') terminal.note(`warning: the data directory is damaged: ${trouble}`);
  terminal.note(
    `${file} contains the writes of slots 0 to ${through}. Other replicas may hold later acknowledged writes: ` +
      '`synod member salvage` combines all remaining directories',
  );
  return exitCodes.done;
}

/** With primary/backup only the primary is guaranteed to have every acknowledged write. @throws CommandFailure */
async function snapshotEndpoints(flags: SaveFlags, terminal: Terminal): Promise<readonly string[]> {
  const { endpoints, viewService, timeout: timeoutMs } = flags;
  if (viewService === undefined) return endpoints;
  const { report } = await fetchViewStatus(viewService, await clientCredentials(flags), {
    timeoutMs,
    signal: terminal.interrupted,
  });
  if (report.primary !== null) return [report.primary];
  const problem = report.trouble === '' ? viewLine(report) : report.trouble;
  throw new CommandFailure({
    kind: 'unreachable',
    message: `no primary available (view service ${viewService}: ${problem}); nothing was saved`,
    endpoints: [{ endpoint: viewService, problem }],
  });
}

/** @throws CommandFailure */
export async function restoreCommand(
  file: string,
  flags: RestoreFlags,
  terminal: Terminal,
): Promise<ExitCode> {
  const { dataDir, engine } = flags;
  const target = targetOf(flags);
  if (!(await exists(file))) throw wrongUsage(`${file}: no such file`);
  const names = await listDirectory(dataDir);
  if (names.length > 0) {
    throw directoryRefused(
      `${dataDir} is not empty (it contains ${firstNames(names)}); choose an empty or new directory`,
    );
  }
  const interrupted = whenAborted(terminal.interrupted).then(() => {
    const message = `interrupted; ${dataDir} is incomplete; remove it`;
    throw new CommandFailure({ kind: 'interrupted', message });
  });
  const { through, keys, revision, digest, clusterId } = await withProgress(flags, terminal, (show) =>
    Promise.race([restoreAll(file, flags, target, show), interrupted]),
  ).catch((error: unknown) => {
    throw fileFailure(error, file);
  });
  if (target.layout !== undefined) await writeClusterConfig(dataDir, { clusterId, engine, ...target.layout });
  printFields({ file, through, keys, revision, digest, clusterId }, flags, terminal);
  if (!flags.json) terminal.note(target.next(clusterId));
  return exitCodes.done;
}

type Restored = Awaited<ReturnType<typeof restoreSnapshot>>;

async function restoreAll(
  path: string,
  { engine, bumpRevision }: RestoreFlags,
  { peers, directories }: Target,
  show: ShowProgress,
): Promise<Restored> {
  const size = formatSize((await stat(path)).size);
  let restored: Restored | undefined;
  for (const { id, directory: dataDirectory } of directories) {
    restored = await restoreSnapshot({
      path,
      dataDirectory,
      id,
      peers,
      engine,
      bumpRevision,
      onProgress: (bytes, phase) => {
        const done = formatSize(bytes);
        show(`replica ${id}: ${phase === 'reading' ? `read ${done} of ${size}` : `wrote ${done}`}`);
      },
    });
  }
  if (restored === undefined) throw new Error('no replica to restore');
  return restored;
}

/** The directories to create. */
interface Target {
  readonly peers: readonly MemberOption[];
  readonly directories: readonly { readonly id: number; readonly directory: string }[];
  /** Set for a whole cluster for `dev`. */
  readonly layout: { readonly replicas: number; readonly port: number } | undefined;
  /** The command that starts the cluster. */
  readonly next: (clusterId: string) => string;
}

/** @throws CommandFailure unless the flags specify a single replica or a whole cluster */
function targetOf({ dataDir, id, peers, replicas, port }: RestoreFlags): Target {
  if (replicas !== undefined) {
    const members = replicaAddresses({ port, replicas }).map((address, index) => ({
      id: index + 1,
      address: peerAddressOf(address),
    }));
    return {
      peers: members,
      directories: members.map((member) => ({
        id: member.id,
        directory: replicaDirectory(dataDir, member.id),
      })),
      layout: { replicas, port },
      next: () =>
        `start the cluster with:\n  ./synod dev --data-dir ${dataDir} --replicas ${replicas} --port ${port}`,
    };
  }
  if (id === undefined || peers === undefined) {
    throw wrongUsage('specify the replica with --id and --peers, or restore a whole cluster with --replicas');
  }
  const list = peers.map((peer) => `${peer.id}=${peer.address}`).join(',');
  return {
    peers,
    directories: [{ id, directory: dataDir }],
    layout: undefined,
    next: (clusterId) =>
      'restore the other replicas from the same file and with the same --bump-revision; start this one with:\n' +
      `  ./synod serve --id ${id} --peers ${list} --cluster-id ${clusterId} --data-dir ${dataDir}`,
  };
}

/** Prints fields as JSON, or one per line. */
export function printFields(
  fields: Readonly<Record<string, string | number>>,
  flags: Pick<SaveFlags, 'json'>,
  terminal: Terminal,
): ExitCode {
  const rows = Object.entries(fields).map(([name, value]) => [name, String(value)]);
  return printResult(terminal, flags, fields, joinLines(alignColumns(rows)));
}

type OnProgress = (bytes: number) => void;
type ShowProgress = (text: string) => void;

/** Gives `transfer` a line of progress at a terminal; with --json none. */
async function withProgress<Value>(
  { json }: Pick<SaveFlags, 'json'>,
  terminal: Terminal,
  transfer: (show: ShowProgress) => Promise<Value>,
): Promise<Value> {
  try {
    return await transfer((text) => json ?? terminal.progress(text));
  } finally {
    if (!json) terminal.progress('');
  }
}

/** Writes a snapshot file with `save`, and shows the progress. @throws CommandFailure */
export const saveFile = <Value>(
  path: string,
  flags: Pick<SaveFlags, 'json'>,
  terminal: Terminal,
  save: (output: { path: string; signal: AbortSignal; onProgress: OnProgress }) => Promise<Value>,
): Promise<Value> =>
  withProgress(flags, terminal, (show) => {
    // Reading a data directory, or waiting for a replica, can take longer than the transfer.
    show('preparing the snapshot');
    const onProgress = (bytes: number) => show(`saved ${formatSize(bytes)}`);
    return save({ path, signal: terminal.interrupted, onProgress });
  }).catch((error: unknown) => {
    if (!terminal.interrupted.aborted) throw fileFailure(error, path);
    throw new CommandFailure({ kind: 'interrupted', message: 'interrupted; nothing was saved' });
  });

export function fileFailure(error: unknown, file: string): CommandFailure {
  if (error instanceof CommandFailure) return error;
  if (error instanceof SnapshotError || error instanceof NoSpaceError || error instanceof StorageFailure)
    return storageFailure(error.message);
  const isSystemFailure = error instanceof Error && 'errno' in error;
  return isSystemFailure ? storageFailure(`${file}: ${describeSystemError(error)}`) : startFailure(error);
}

/** @throws CommandFailure */
export async function requireNewFile(file: string, flags: Pick<SaveFlags, 'force'>): Promise<void> {
  if (!flags.force && (await exists(file))) {
    throw wrongUsage(`${file} already exists; choose another name, or overwrite it with --force`);
  }
}

/** @throws CommandFailure */
export async function requireDirectory(dataDir: string): Promise<void> {
  if (!(await exists(dataDir))) throw wrongUsage(`${dataDir}: no such directory`);
}

async function exists(path: string): Promise<boolean> {
  return access(path).then(
    () => true,
    () => false,
  );
}
