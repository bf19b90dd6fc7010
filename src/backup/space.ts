import type { Room } from '../nodejs/data-reserve.js';
import { errorMessage, isDiskFull } from '../runtime/errors.js';
import type { Files } from '../runtime/files.js';

const advice =
  'the last restorable backup is never deleted, nor are the files of other replicas and of earlier histories; ' +
  'enlarge the disk, move files to another disk, or restart with a lower --backup-keep';

/** The fields with which a failure in the backup directory is logged. */
export const failureFields = (error: unknown): Record<string, string> => ({
  error: errorMessage(error),
  ...(isDiskFull(error) && { advice }),
});

/** It has the fields of the error of a full disk, and is handled as one. */
export class SpaceReserved extends Error {
  readonly code = 'ENOSPC';
  readonly syscall = 'write';

  constructor(reserveBytes: number) {
    super(
      `the backup directory shares its disk with the data, for which ${Math.round(reserveBytes / 2 ** 20)} MiB stay free`,
    );
    this.name = 'SpaceReserved';
  }
}

/** The room is measured again after this many bytes. */
const allowanceLimitBytes = 2 ** 20;

/** Returns files that refuse to grow into the reserve of the data. */
export function withinRoom(files: Files, room: () => Promise<Room>): Files {
  let allowanceBytes = 0;
  async function take(bytes: number): Promise<void> {
    if (bytes > allowanceBytes) {
      const { spareBytes, reserveBytes } = await room();
      allowanceBytes = 0;
      if (bytes > spareBytes) throw new SpaceReserved(reserveBytes);
      allowanceBytes = Math.min(spareBytes, bytes + allowanceLimitBytes);
    }
    allowanceBytes -= bytes;
  }
  return {
    ...files,
    open: async (path, flags, mode) => {
      const file = await files.open(path, flags, mode);
      const append = file.appendFile.bind(file);
      file.appendFile = (bytes) => take(bytes.length).then(() => append(bytes));
      return file;
    },
  };
}
