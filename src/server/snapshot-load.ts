import { basename, dirname, resolve } from 'node:path';
import { isBoltFile, type ReadableFile } from '../etcd-data/bolt-reader.js';
import { EtcdDatabase } from '../etcd-data/database.js';
import { withFile } from '../etcd-data/file.js';
import { loadDatabase } from '../etcd-data/load.js';
import { nodeDisk } from '../nodejs/disk.js';
import { usableHeapBytes } from '../nodejs/memory.js';
import { IncomingState, type StateFileOptions } from '../replica/state-file/incoming.js';
import { StateKeeper } from '../replica/state-file/keeper.js';
import { errorMessage } from '../runtime/errors.js';
import { defaultSessionParameters } from '../state/limits.js';
import { KeyValueStateMachine } from '../state/machine.js';
import type { Member } from '../replicated-log/peer-registry.js';
import { usedBytes } from '../state/quota.js';
import { UnsupportedSnapshot } from '../state/snapshot/format.js';
import { NoSpaceError } from '../storage/disk.js';
import { StorageDamage, StorageFailure } from '../storage/errors.js';
import { readSnapshot } from '../storage/snapshots/stream.js';

/** A snapshot file that cannot be restored, or an unsuitable target directory. */
export class SnapshotError extends Error {
  constructor(message: string) {
    super(message);
    this.name = 'SnapshotProblem';
  }
}

export interface LoadOptions {
  /** A snapshot of Synod or of etcd, or the database of a stopped member of etcd. */
  readonly path: string;
  /** For the hash at the end of a file of etcd. Default: it is checked if the file has one. */
  readonly hashCheck?: 'required' | 'skipped';
  /** Called with the number of bytes read from the file so far, and then with those written to the directory. */
  readonly onProgress?: (bytes: number, phase: 'reading' | 'writing') => void;
}

export interface LoadedSnapshot {
  readonly state: KeyValueStateMachine;
  /** Hexadecimal. */
  readonly digest: string;
  /** False if etcd wrote the file. */
  readonly isOwn: boolean;
}

/** The share of the heap that a state may fill. The process would abort without a message when the heap is full. */
const heapShare = 0.5;

/** @throws SnapshotError if the file is damaged or incomplete */
export async function loadSnapshot(
  options: LoadOptions,
  members: readonly Member[],
  scratch?: StateFileOptions,
): Promise<LoadedSnapshot> {
  const { path } = options;
  const state = new KeyValueStateMachine({ sessionParameters: defaultSessionParameters, members });
  return explained(path, () =>
    withFile(path, async (file) =>
      (await isBoltFile(file)) ? loadOfEtcd(state, file, options, scratch) : loadOwn(state, options, scratch),
    ),
  );
}

/** Names the file in the errors of a function that reads it. */
export async function explained<Value>(path: string, read: () => Promise<Value>): Promise<Value> {
  try {
    return await read();
  } catch (error) {
    if (isExplained(error)) throw error;
    throw error instanceof StorageDamage
      ? damaged(path, error.problem)
      : new SnapshotError(`${path} cannot be restored: ${errorMessage(error)}`);
  }
}

const isExplained = (error: unknown): boolean =>
  [SnapshotError, NoSpaceError, StorageFailure].some((kind) => error instanceof kind);

const damaged = (path: string, problem: string): SnapshotError =>
  new SnapshotError(`${path} is damaged or incomplete: ${problem}; use another copy`);

async function loadOwn(
  state: KeyValueStateMachine,
  { path, onProgress }: LoadOptions,
  scratch: StateFileOptions | undefined,
): Promise<LoadedSnapshot> {
  const builder = new IncomingState(state, scratch);
  const file = await nodeDisk(dirname(resolve(path))).open(basename(path));
  try {
    const { chunks } = await readSnapshot(file, path);
    let bytes = 0;
    for await (const chunk of chunks) {
      await builder.take(chunk);
      bytes += chunk.length;
      onProgress?.(bytes, 'reading');
    }
  } finally {
    await file.close();
  }
  const { digest } = await builder.finish();
  await builder.install();
  return { state, digest: Buffer.from(digest).toString('hex'), isOwn: true };
}

/** Returns what must follow each step of an import, so that the state stays within the memory. */
export function keepingSteps(
  state: KeyValueStateMachine,
  { path, onProgress }: LoadOptions,
  scratch: StateFileOptions | undefined,
): (bytes: number) => Promise<void> {
  const limitBytes = Math.floor(heapShare * usableHeapBytes());
  const keeper = scratch && new StateKeeper({ ...scratch, state });
  return async (bytes) => {
    onProgress?.(bytes, 'reading');
    if (keeper?.isDue === true) await keeper.commit();
    if (keeper?.isInCharge === true || usedBytes(state.versions) + state.historyBytes <= limitBytes) return;
    throw new SnapshotError(
      `${path} needs more than ${limitBytes} bytes of memory; raise --max-old-space-size in NODE_OPTIONS, also for the replicas`,
    );
  };
}

async function loadOfEtcd(
  state: KeyValueStateMachine,
  file: ReadableFile,
  options: LoadOptions,
  scratch: StateFileOptions | undefined,
): Promise<LoadedSnapshot> {
  const { path, hashCheck } = options;
  try {
    const database = await EtcdDatabase.open(file, hashCheck !== 'skipped');
    const isOwn = await database.isOwn();
    if (!database.bolt.hasHash && hashCheck === 'required')
      throw new SnapshotError(
        `${path} has no hash; add --skip-hash-check if it was copied from a data directory`,
      );
    if (!database.bolt.hasHash && isOwn && hashCheck === undefined)
      throw new RangeError('its hash is missing');
    await loadDatabase(state, database, keepingSteps(state, options, scratch));
    return { state, digest: Buffer.from(state.digest()).toString('hex'), isOwn };
  } catch (error) {
    const isOfSystem = error instanceof Error && 'syscall' in error;
    throw isExplained(error) || error instanceof UnsupportedSnapshot || isOfSystem
      ? error
      : damaged(path, errorMessage(error));
  }
}
