import { errorMessage } from '../runtime/errors.js';

/**
 * Data on disk is corrupt and cannot be repaired from the peers, so the replica must not vote (R6). The message names
 * the file, the problem and the remedy.
 */
export class StorageDamage extends Error {
  readonly code = 'SYNOD_STORAGE_DAMAGED';

  constructor(
    readonly file: string,
    /** Includes the offset in bytes if there is one. */
    readonly problem: string,
    /** One sentence for the operator. */
    readonly remedy: string = lostDirectoryRemedy,
  ) {
    super(`${file}: ${problem}. ${remedy}`);
    this.name = 'StorageDamage';
  }
}

const lostDirectoryRemedy =
  'The replica may have lost promises and must not vote again: start a new one with `synod serve --join` and an empty data ' +
  'directory, then run `synod member replace`. If no majority is left, see `synod member salvage --help`';

/** An I/O error while the replica runs. The replica stops and retries nothing (R15). */
export class StorageFailure extends Error {
  readonly code = 'SYNOD_STORAGE_FAILED';

  constructor(what: string, cause: unknown) {
    super(`${what} failed: ${errorMessage(cause)}`, { cause });
    this.name = 'StorageFailure';
  }
}
