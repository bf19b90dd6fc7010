import { errorMessage, hasCode, Interruption, isDiskFull } from '../../runtime/errors.js';
import { NoSpaceError } from '../../storage/disk.js';
import { StorageDamage, StorageFailure } from '../../storage/errors.js';

/** A snapshot file that cannot be restored, or an unsuitable target directory. */
export class SnapshotError extends Error {
  constructor(message: string) {
    super(message);
    this.name = 'SnapshotProblem';
  }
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

export const isExplained = (error: unknown): boolean =>
  isDiskFull(error) ||
  hasCode(error, 'EIO') ||
  [SnapshotError, NoSpaceError, StorageFailure, Interruption].some((kind) => error instanceof kind);

export const damaged = (path: string, problem: string): SnapshotError =>
  new SnapshotError(`${path} is damaged or incomplete: ${problem}; use another copy`);
