import { stat } from 'node:fs/promises';
import { join, resolve } from 'node:path';
import { DirectoryInUse, lockLocally, type DirectoryLock } from '../nodejs/directory-lock.js';
import { makeDirectories } from '../nodejs/directory.js';
import { codeOf, nodeDisk } from '../nodejs/disk.js';
import type { Disk } from '../storage/disk.js';
import { defaultTrailBytes, leastTrailBytes } from '../bootstrap/defaults.js';
import { checkPositive, OptionsError } from '../bootstrap/members.js';

/** The audit trail; see docs/operate/trail.md. */
export interface TrailOptions {
  /** For this replica alone; created if missing. */
  readonly directory: string;
  /** The oldest files are deleted beyond this size. Default 1 GiB; at least 1 MiB. */
  readonly maxBytes?: number | undefined;
  /** Older files are deleted. Default: no limit. */
  readonly maxAgeMs?: number | undefined;
}

/** @throws OptionsError */
export function checkTrail(options: TrailOptions, dataDirectory: string | undefined): TrailOptions {
  const { directory, maxBytes = defaultTrailBytes, maxAgeMs } = options;
  if (dataDirectory === undefined)
    throw new OptionsError('a replica in memory has no trail; give it a data directory');
  if (typeof directory !== 'string' || directory === '')
    throw new OptionsError('trail.directory must be a path');
  if ([resolve(dataDirectory), resolve(dataDirectory, 'member')].includes(resolve(directory)))
    throw new OptionsError(
      `the trail needs a directory of its own, and ${directory} has the files of the replica`,
    );
  if (!Number.isSafeInteger(maxBytes) || maxBytes < leastTrailBytes)
    throw new OptionsError(
      `the size of the trail must be at least ${leastTrailBytes} bytes, not ${maxBytes}`,
    );
  if (maxAgeMs !== undefined) checkPositive('trail.maxAgeMs', maxAgeMs);
  return { directory, maxBytes, maxAgeMs };
}

/** The directory of a trail. It is created and locked when the trail first lists it, so no problem with it keeps a replica from starting. */
export class TrailDirectory {
  readonly disk: Disk;
  readonly #path: string;
  #lock: DirectoryLock | undefined;
  #isPrepared = false;
  #isReleased = false;

  constructor(path: string) {
    this.#path = resolve(path);
    const disk = nodeDisk(this.#path);
    this.disk = { ...disk, list: () => this.#prepare().then(() => disk.list()) };
  }

  /** Returns 0 for a missing file. Creates the directory again if that was removed too. */
  readonly sizeOf = async (name: string): Promise<number> => {
    try {
      return (await stat(join(this.#path, name))).size;
    } catch (error) {
      if (codeOf(error) !== 'ENOENT') throw error;
      await this.#prepare();
      return 0;
    }
  };

  async release(): Promise<void> {
    const lock = this.#lock;
    this.#lock = undefined;
    this.#isReleased = true;
    await lock?.release();
  }

  async #prepare(): Promise<void> {
    const isNew = (await makeDirectories(this.#path)) !== undefined;
    if (this.#isPrepared && !isNew) return;
    this.#isPrepared = false;
    await this.#lock?.release();
    this.#lock = undefined;
    this.#lock = await lockLocally(this.#path, 'trail').catch((error: unknown) => {
      throw error instanceof DirectoryInUse
        ? new Error(`another replica writes its trail to ${this.#path}`)
        : error;
    });
    this.#isPrepared = true;
    if (this.#isReleased) await this.release();
  }
}
