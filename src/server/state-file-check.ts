// A replica needs a state file only once its state is large, and then all replicas need one at about the same time. So the start
// tries what a state file will need, and the default quota admits no more than this system has shown that it can hold.

import { loadProblem } from '../nodejs/lmdb/database.js';
import { spareAddressBytes } from '../nodejs/memory.js';
import { diskShare } from '../replica/limits.js';
import type { Logger } from '../runtime/logger.js';
import type { ReplicaStorage } from './storage.js';

/** The spare addresses differ slightly between starts, which should not change the quota. */
const addressStepBytes = 64 * 2 ** 20;

/**
 * Prepares the state files of a directory, and warns of what they lack.
 * @param quotaBytes of the flag: 0 for the default, negative for none
 * @returns `LimitsProposal.diskBytes`
 */
export async function checkStateFiles(
  { directory, diskBytes }: ReplicaStorage,
  quotaBytes: number,
  logger: Logger,
): Promise<number | undefined> {
  if (directory === undefined) return undefined;
  const { stateFiles } = directory;
  const neededBytes = quotaBytes > 0 ? quotaBytes / diskShare : (diskBytes ?? 0);
  // The room is for two files, because a transfer or a defragmentation writes a second one.
  stateFiles.expectedBytes = neededBytes / 2;
  const why = stateFiles.isSupported ? await stateFiles.tryOut() : loadProblem();
  if (!stateFiles.isSupported) {
    logger.warn('state-file-unsupported', 'cannot use a state file, so the store must fit into memory', {
      why,
    });
    return undefined;
  }
  const addressBytes = Math.max(1, Math.floor(spareAddressBytes() / addressStepBytes)) * addressStepBytes;
  if (quotaBytes !== 0 && addressBytes < neededBytes)
    logger.warn(
      'address-space-low',
      'the address space is too small for the quota, and the replica exits if its state file outgrows it; raise ulimit -v',
      { addressBytes, neededBytes },
    );
  return diskBytes && Math.min(diskBytes, addressBytes);
}
