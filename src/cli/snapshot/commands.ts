import { access } from 'node:fs/promises';
import type { Command } from 'commander';
import { saveThroughDraft } from '../../backup/draft.js';
import { CallError } from '../../rpc/call-error.js';
import { describeCallError } from '../../rpc/describe-error.js';
import { describeSystemError } from '../../runtime/errors.js';
import { saveDirectory } from '../../backup/save-directory.js';
import { SnapshotError } from '../../backup/restore/errors.js';
import { saveSnapshot, type SnapshotFormat } from '../../backup/save.js';
import { NoSpaceError } from '../../storage/disk.js';
import { StorageFailure } from '../../storage/errors.js';
import { clientCredentials, type CredentialFlags } from '../credentials.js';
import { CommandFailure, exitCodes, storageFailure, wrongUsage, type ExitCode } from '../errors.js';
import { formatDuration, formatSize } from '../format.js';
import { alignColumns, joinLines } from '../layout.js';
import { startFailure } from '../serve/failure.js';
import { fetchViewStatus, viewLine } from '../status/view-client.js';
import { printResult, type Terminal } from '../terminal.js';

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
  const { replica, through, keys, bytes, digest } = saved;
  printFields({ file, replica, through, keys, bytes, digest, ...(json && { trouble: '' }) }, flags, terminal);
  if (json) return exitCodes.done;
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

/** Prints fields as JSON, or one per line. @param jsonFields are printed only as JSON */
export function printFields(
  fields: Readonly<Record<string, string | number>>,
  flags: Pick<SaveFlags, 'json'>,
  terminal: Terminal,
  jsonFields: object = {},
): ExitCode {
  const rows = Object.entries(fields).map(([name, value]) => [name, String(value)]);
  return printResult(terminal, flags, { ...fields, ...jsonFields }, joinLines(alignColumns(rows)));
}

type OnProgress = (bytes: number) => void;
export type ShowProgress = (text: string) => void;

/** Gives `transfer` a line of progress at a terminal; with --json none. */
export async function withProgress<Value>(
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
  flags: Pick<SaveFlags, 'json' | 'force'>,
  terminal: Terminal,
  save: (output: { path: string; signal: AbortSignal; onProgress: OnProgress }) => Promise<Value>,
): Promise<Value> =>
  withProgress(flags, terminal, (show) => {
    // Reading a data directory, or waiting for a replica, can take longer than the transfer.
    show('preparing the snapshot');
    const onProgress = (bytes: number) => show(`saved ${formatSize(bytes)}`);
    return saveThroughDraft(path, flags.force === true, (draftPath) =>
      save({ path: draftPath, signal: terminal.interrupted, onProgress }),
    );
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

export async function exists(path: string): Promise<boolean> {
  return access(path).then(
    () => true,
    () => false,
  );
}
