import { errorMessage, isDiskFull } from '../runtime/errors.js';

const advice =
  'the last restorable backup is never deleted, nor are the files of other replicas and of earlier histories; ' +
  'enlarge the disk, move files to another disk, or restart with a lower --backup-keep';

/** The fields with which a failure in the backup directory is logged. */
export const failureFields = (error: unknown): Record<string, string> => ({
  error: errorMessage(error),
  ...(isDiskFull(error) && { advice }),
});
