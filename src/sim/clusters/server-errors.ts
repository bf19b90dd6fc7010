import { UnknownIncarnation } from '../../replica/membership/admission.js';
import { NoSpaceError } from '../../storage/disk.js';
import { StorageDamage, StorageFailure } from '../../storage/errors.js';
import type { Machine } from '../core/machine.js';

/** Errors that make a data directory permanently unusable. */
export const isFinal = (error: unknown): boolean =>
  error instanceof StorageDamage || error instanceof UnknownIncarnation;

/** A full disk does not stop a server that has a directory, but prevents creating a new one. */
export function isExcused(error: unknown, { injectedFaults }: Machine): boolean {
  if (error instanceof NoSpaceError)
    return (
      injectedFaults.has('full') && (injectedFaults.has('lost-directory') || injectedFaults.has('wiped'))
    );
  return error instanceof StorageFailure && injectedFaults.has('sync-error');
}
