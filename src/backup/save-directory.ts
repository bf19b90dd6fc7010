import { basename, dirname, resolve } from 'node:path';
import { UnusableDirectory } from '../nodejs/directory.js';
import { lockDirectory, type DirectoryLock } from '../nodejs/directory-lock.js';
import { codeOf, nodeDisk, readOnlyDisk } from '../nodejs/disk.js';
import {
  combineSurvivors,
  salvageState,
  type SalvagedState,
  type SalvageReport,
} from '../replica/directory/salvage.js';
import type { Slot } from '../replicated-log/ids.js';
import { isSettled, latestEpoch } from '../replicated-log/membership.js';
import { backupProblem } from '../state/shards/holdings.js';
import { silentLogger } from '../runtime/logger.js';
import { beginSnapshotFile } from '../storage/snapshots/files.js';
import { engineNamed } from '../bootstrap/engines.js';
import { findState, lockFiles } from '../bootstrap/layout.js';
import { SnapshotError } from './restore/errors.js';
import { saveForEtcd, type SnapshotFormat } from './save.js';

export interface SnapshotOutput {
  readonly path: string;
  /** Default: `synod`. */
  readonly format?: SnapshotFormat;
  readonly signal: AbortSignal;
  /** Called with the number of bytes written so far. */
  readonly onProgress?: (bytes: number) => void;
}

interface SavedState {
  /** The last slot that the snapshot covers. */
  readonly through: Slot;
  readonly bytes: number;
  readonly keys: number;
  /** Hexadecimal. */
  readonly digest: string;
}

export type SavedDirectory = SavedState & { readonly replica: number };
export type SavedSurvivors = SavedState & SalvageReport;

/**
 * Saves the state in a data directory that no process uses to a file, and leaves the directory as it is. The state ends with
 * the last slot that the replica had recorded as decided without a gap. Acknowledged writes after it may exist on others.
 * @throws DirectoryInUse, UnusableDirectory, DirectoryMismatch, StorageDamage; SnapshotError if the directory has no state, or is damaged
 */
export async function saveDirectory(dataDirectory: string, output: SnapshotOutput): Promise<SavedDirectory> {
  const salvaged = await readDirectory(dataDirectory);
  const { identity, state, problems, close } = salvaged;
  try {
    // The vote of the only voter is a decision, whose record a crash can have lost.
    const { voters } = latestEpoch(state.membership);
    if (isSettled(state.membership) && voters.length === 1 && voters[0] === identity.replica)
      combineSurvivors([salvaged]);
    if (state.applied === undefined) throw nothingToSave(dataDirectory, problems);
    if (problems.length > 0)
      throw new SnapshotError(
        `${dataDirectory} is damaged: ${problems.join('; ')}. Nothing was saved. Use another replica, or take what is left with \`synod member salvage FILE --data-dir ${dataDirectory}\``,
      );
    const partial = backupProblem(state.administration.sharding, 'synod');
    if (partial !== undefined) throw new SnapshotError(partial);
    return { replica: identity.replica, ...(await writeState(state, state.applied, output)) };
  } finally {
    await close();
  }
}

/**
 * As `saveDirectory`, for all directories that are left of a cluster, and with their votes.
 * @param approve called before anything is written; throws to prevent that
 */
export async function saveSurvivors(
  dataDirectories: readonly string[],
  approve: (report: SalvageReport) => void,
  output: SnapshotOutput,
): Promise<SavedSurvivors> {
  const survivors: SalvagedState[] = [];
  try {
    for (const directory of dataDirectories) survivors.push(await readDirectory(directory));
    const { state, report } = combineSurvivors(survivors);
    if (state.applied === undefined) throw nothingToSave(dataDirectories.join(' with '), report.problems);
    approve(report);
    return { ...report, ...(await writeState(state, state.applied, output)) };
  } finally {
    for (const { close } of survivors) await close();
  }
}

async function readDirectory(directory: string): Promise<SalvagedState> {
  const { lock } = await lockFiles(directory, 'plain', lockUnlessReadOnly);
  try {
    return await salvageState(readOnlyDisk(await findState(directory, 'plain')), engineNamed, silentLogger);
  } finally {
    await lock?.release();
  }
}

export async function writeState(
  state: SalvagedState['state'],
  through: Slot,
  output: SnapshotOutput,
): Promise<SavedState> {
  const snapshot = state.snapshot();
  const { path, format, signal, onProgress } = output;
  const saved = { through, keys: state.store.size, digest: Buffer.from(snapshot.digest).toString('hex') };
  if (format === 'etcd') return { ...saved, bytes: await saveForEtcd(state, output) };
  const writer = await beginSnapshotFile(nodeDisk(dirname(resolve(path))), basename(path), through);
  let bytes = 0;
  try {
    for (const chunk of snapshot.chunks()) {
      signal.throwIfAborted();
      await writer.write(chunk);
      bytes += chunk.length;
      onProgress?.(bytes);
    }
    await writer.commit();
  } finally {
    await writer.cancel();
  }
  return { ...saved, bytes };
}

const nothingToSave = (dataDirectory: string, problems: readonly string[]): SnapshotError =>
  new SnapshotError(
    [
      `${dataDirectory} has neither a readable snapshot nor a log that starts at the first slot`,
      ...problems,
    ].join('; '),
  );

/** No process can change a directory through a read-only mount, so it needs no lock. */
export async function lockUnlessReadOnly(directory: string): Promise<DirectoryLock | undefined> {
  try {
    return await lockDirectory(directory);
  } catch (error) {
    if (error instanceof UnusableDirectory && codeOf(error.cause) === 'EROFS') return undefined;
    throw error;
  }
}
