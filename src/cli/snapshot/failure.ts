import { CallError } from '../../rpc/call-error.js';
import { SnapshotError } from '../../server/snapshot-save-restore.js';
import { NoSpaceError } from '../../storage/disk.js';
import { StorageFailure } from '../../storage/errors.js';
import { CommandFailure } from '../errors.js';
import { describeCallError } from '../../rpc/describe-error.js';
import { describeSystemError, formatDuration } from '../format.js';
import { startFailure } from '../serve/failure.js';

export interface FailedSave {
  readonly file: string;
  readonly endpoints: readonly string[];
  readonly timeoutMs: number;
  readonly interrupted: boolean;
}

export const interruptedSave = (): CommandFailure =>
  new CommandFailure({ kind: 'interrupted', message: 'interrupted; nothing was saved' });

export function saveFailure(
  error: unknown,
  { file, endpoints, timeoutMs, interrupted }: FailedSave,
): CommandFailure {
  if (interrupted) return interruptedSave();
  if (error instanceof CallError) {
    if (error.code === 'UNAUTHENTICATED' || error.code === 'PERMISSION_DENIED') {
      const message = `${error.message}; nothing was saved`;
      return new CommandFailure({ kind: 'refused', message, reason: error.reason });
    }
    const expired = error.code === 'DEADLINE_EXCEEDED';
    const last = expired ? `no answer within ${formatDuration(timeoutMs)}` : describeCallError(error.message);
    return new CommandFailure({
      kind: 'unreachable',
      message: `no replica sent a snapshot (tried ${endpoints.join(', ')}; last error: ${last}); nothing was saved`,
    });
  }
  return fileFailure(error, file) ?? startFailure(error);
}

export function restoreFailure(error: unknown, file: string): CommandFailure {
  if (error instanceof CommandFailure) return error;
  if (error instanceof SnapshotError) {
    return new CommandFailure({ kind: 'storage-failed', message: error.message });
  }
  return fileFailure(error, file) ?? startFailure(error);
}

function fileFailure(error: unknown, file: string): CommandFailure | undefined {
  if (error instanceof NoSpaceError || error instanceof StorageFailure) {
    return new CommandFailure({ kind: 'storage-failed', message: error.message });
  }
  if (!(error instanceof Error && 'errno' in error)) return undefined;
  return new CommandFailure({ kind: 'storage-failed', message: `${file}: ${describeSystemError(error)}` });
}
