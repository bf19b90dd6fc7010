import { access } from 'node:fs/promises';
import type { EngineName } from '../../replica/engine.js';
import { peerAddressOf } from '../../server/addresses.js';
import { saveDirectory } from '../../server/directory-snapshot.js';
import type { MemberOption } from '../../server/members.js';
import { restoreSnapshot, saveSnapshot } from '../../server/snapshot-save-restore.js';
import { replicaAddresses } from '../dev/command.js';
import { listDirectory, replicaDirectory, writeClusterConfig } from '../dev/directory.js';
import { clientCredentials, type CredentialFlags } from '../credentials.js';
import { CommandFailure, exitCodes, type ExitCode } from '../errors.js';
import { formatSize } from '../format.js';
import { fetchViewStatus, viewLine } from '../status/view-client.js';
import { printJson, whenAborted, type Terminal } from '../terminal.js';
import { interruptedSave, restoreFailure, saveFailure } from './failure.js';

export interface SaveFlags extends CredentialFlags {
  readonly endpoints: readonly string[];
  /** Replaces `endpoints`: the snapshot comes from the primary. */
  readonly viewService?: string;
  /** Milliseconds. */
  readonly timeout: number;
  /** Replaces `endpoints`: the snapshot comes from the data directory of a stopped replica. */
  readonly dataDir?: string;
  readonly json?: boolean;
  readonly force?: boolean;
}

export interface RestoreFlags {
  readonly dataDir: string;
  readonly id?: number;
  readonly peers?: readonly MemberOption[];
  readonly replicas?: number;
  readonly port: number;
  readonly engine: EngineName;
  readonly json?: boolean;
}

/** @throws CommandFailure */
export async function saveCommand(file: string, flags: SaveFlags, terminal: Terminal): Promise<ExitCode> {
  await requireNewFile(file, flags);
  return flags.dataDir === undefined
    ? saveFromCluster(file, flags, terminal)
    : saveFromDirectory(file, { ...flags, dataDir: flags.dataDir }, terminal);
}

async function saveFromCluster(file: string, flags: SaveFlags, terminal: Terminal): Promise<ExitCode> {
  const { timeout: timeoutMs } = flags;
  const endpoints = await snapshotEndpoints(flags, terminal);
  const credentials = await clientCredentials({ ...flags, endpoints });
  const progress = progressOf('saved', flags, terminal);
  try {
    const signal = terminal.interrupted;
    const saved = await saveSnapshot({
      endpoints,
      credentials,
      path: file,
      timeoutMs,
      signal,
      onProgress: progress.show,
    });
    progress.end();
    const { through, keys, bytes, digest, endpoint } = saved;
    printResult({ file, through, keys, bytes, digest, endpoint }, flags, terminal);
    return exitCodes.done;
  } catch (error) {
    progress.end();
    const { viewService } = flags;
    const tried =
      viewService === undefined
        ? endpoints
        : endpoints.map((endpoint) => `${endpoint}, the primary according to view service ${viewService}`);
    const interrupted = terminal.interrupted.aborted;
    throw saveFailure(error, { file, endpoints: tried, timeoutMs, interrupted });
  }
}

async function saveFromDirectory(
  file: string,
  flags: SaveFlags & { readonly dataDir: string },
  terminal: Terminal,
): Promise<ExitCode> {
  const { dataDir, json } = flags;
  await requireDirectory(dataDir);
  const progress = progressOf('saved', flags, terminal);
  try {
    const signal = terminal.interrupted;
    const saved = await saveDirectory(dataDir, {
      path: file,
      signal,
      onProgress: progress.show,
    });
    progress.end();
    const { replica, through, keys, bytes, digest, problems } = saved;
    const trouble = problems.join('; ');
    printResult({ file, replica, through, keys, bytes, digest, ...(json && { trouble }) }, flags, terminal);
    if (json) return exitCodes.done;
    if (trouble !== '') terminal.note(`warning: the data directory is not sound: ${trouble}`);
    terminal.note(
      `${file} has the writes of slots 0 to ${through}. Later ones may have been acknowledged, and be on other replicas: ` +
        '`synod member salvage` combines all directories that are left',
    );
    return exitCodes.done;
  } catch (error) {
    progress.end();
    throw terminal.interrupted.aborted ? interruptedSave() : restoreFailure(error, file);
  }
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
  if (!(await exists(file))) throw new CommandFailure({ kind: 'usage', message: `${file}: no such file` });
  const names = await listDirectory(dataDir);
  if (names.length > 0) {
    throw new CommandFailure({
      kind: 'directory-refused',
      message: `${dataDir} is not empty (it contains ${names.slice(0, 3).join(', ')}${names.length > 3 ? ', …' : ''}); choose an empty or new directory`,
    });
  }
  const progress = progressOf('restored', flags, terminal);
  const interrupted = whenAborted(terminal.interrupted).then(() => {
    const message = `interrupted; ${dataDir} is incomplete; remove it`;
    throw new CommandFailure({ kind: 'interrupted', message });
  });
  try {
    const restored = await Promise.race([restoreAll(file, engine, target, progress.show), interrupted]);
    const { through, keys, digest, clusterId } = restored;
    if (target.layout !== undefined)
      await writeClusterConfig(dataDir, { clusterId, engine, ...target.layout });
    progress.end();
    printResult({ file, through, keys, digest, clusterId }, flags, terminal);
    if (!flags.json) terminal.note(target.next(clusterId));
    return exitCodes.done;
  } catch (error) {
    progress.end();
    throw restoreFailure(error, file);
  }
}

type Restored = Awaited<ReturnType<typeof restoreSnapshot>>;

async function restoreAll(
  path: string,
  engine: EngineName,
  { peers, directories }: Target,
  progress: (bytes: number) => void,
): Promise<Restored> {
  let restored: Restored | undefined;
  for (const { id, directory: dataDirectory } of directories) {
    restored = await restoreSnapshot({ path, dataDirectory, id, peers, engine, onProgress: progress });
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
    throw new CommandFailure({
      kind: 'usage',
      message: 'specify the replica with --id and --peers, or restore a whole cluster with --replicas',
    });
  }
  const list = peers.map((peer) => `${peer.id}=${peer.address}`).join(',');
  return {
    peers,
    directories: [{ id, directory: dataDir }],
    layout: undefined,
    next: (clusterId) =>
      'restore the other replicas from the same file; start this one with:\n' +
      `  ./synod serve --id ${id} --peers ${list} --cluster-id ${clusterId} --data-dir ${dataDir}`,
  };
}

/** Prints fields as JSON, or one per line. */
function printResult(
  fields: Readonly<Record<string, string | number>>,
  { json }: { readonly json?: boolean },
  terminal: Terminal,
): void {
  if (json) {
    printJson(terminal, fields);
    return;
  }
  const width = Math.max(...Object.keys(fields).map(({ length }) => length));
  for (const [name, value] of Object.entries(fields)) {
    terminal.out(`${name.padEnd(width)}  ${value}\n`);
  }
}

/** Shows the number of bytes transferred; with --json nothing. */
export function progressOf(
  verb: string,
  { json }: { readonly json?: boolean },
  terminal: Terminal,
): { readonly show: (bytes: number) => void; readonly end: () => void } {
  return {
    show: (bytes) => json ?? terminal.progress(`${verb} ${formatSize(bytes)}`),
    end: () => json ?? terminal.progress(''),
  };
}

/** @throws CommandFailure */
export async function requireNewFile(file: string, flags: Pick<SaveFlags, 'force'>): Promise<void> {
  if (!flags.force && (await exists(file))) {
    throw new CommandFailure({
      kind: 'usage',
      message: `${file} already exists; choose another name, or overwrite it with --force`,
    });
  }
}

/** @throws CommandFailure */
export async function requireDirectory(dataDir: string): Promise<void> {
  if (!(await exists(dataDir)))
    throw new CommandFailure({ kind: 'usage', message: `${dataDir}: no such directory` });
}

async function exists(path: string): Promise<boolean> {
  return access(path).then(
    () => true,
    () => false,
  );
}
