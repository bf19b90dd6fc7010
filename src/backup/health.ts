/**
 * Knows the latest moment that the files of this replica can restore. That a file was written does not mean that it still exists, so the
 * newest backup and the revisions since are looked up by their paths again and again. Their sizes also reveal a directory that was
 * replaced by a copy, in which the open file no longer grows.
 */

import type { Files } from '../runtime/files.js';
import { compareStamps, type Stamp } from './archive/names.js';
import type { Segment } from './archive/segment.js';

export interface RestorableMoment {
  readonly revision: number;
  /** Unix time, by the clock of the replica. */
  readonly timeMs: number;
}

export interface WrittenFile extends Stamp {
  readonly path: string;
  readonly bytes: number;
}

/** The backup from which a restore of the latest moment starts. */
export interface Base extends WrittenFile {
  readonly revision: number;
  /** Undefined if no archived revisions continue it. */
  readonly chain: string | undefined;
}

interface ArchivedMoment {
  readonly chain: string;
  /** A restore reads only the files from its base on. */
  readonly file: Stamp;
  readonly moment: RestorableMoment;
}

export class BackupHealth {
  #base: Base | undefined;
  /** The last current frame that is durable. */
  #archived: ArchivedMoment | undefined;
  /** The files of revisions since the base, by their paths. */
  readonly #revisions = new Map<string, WrittenFile>();

  constructor(private readonly files: Files) {}

  get base(): Base | undefined {
    return this.#base;
  }

  get restorable(): RestorableMoment | undefined {
    const base = this.#base;
    const archived = this.#archived;
    if (base === undefined) return undefined;
    const isContinued =
      archived &&
      archived.chain === base.chain &&
      compareStamps(archived.file, base) >= 0 &&
      archived.moment.revision >= base.revision;
    return isContinued ? archived.moment : { revision: base.revision, timeMs: base.timeMs };
  }

  onSaved(base: Base): void {
    this.#base = base;
    for (const file of this.#revisions.values())
      if (compareStamps(file, base) < 0) this.#revisions.delete(file.path);
  }

  /** Takes over the verified files of an earlier process. This one can have archived more meanwhile. */
  onFound(backup: Omit<Base, 'chain'>, segments: readonly Segment[]): void {
    const chain = segments[0]?.opening?.chain;
    this.onSaved({ ...backup, chain });
    for (const { path, bytes, timeMs, era } of segments) this.onWritten({ path, bytes, timeMs, era });
    const frame = segments.flatMap(({ frames }) => frames).findLast(({ isCurrent }) => isCurrent);
    if (chain !== undefined && frame !== undefined)
      this.#archived ??= { chain, file: backup, moment: { revision: frame.through, timeMs: frame.timeMs } };
  }

  /** @param file of revisions, with its durable size */
  onWritten(file: WrittenFile): void {
    this.#revisions.set(file.path, file);
  }

  onArchived(archived: ArchivedMoment): void {
    this.#archived = archived;
  }

  /** Returns the path of a needed file that is missing or too short, if any. There is no base afterwards. */
  async detectLoss(): Promise<string | undefined> {
    const base = this.#base;
    if (base === undefined) return undefined;
    for (const { path, bytes } of [base, ...this.#revisions.values()]) {
      const status = await this.files.stat(path).catch(() => undefined);
      // A later backup has made the file unnecessary.
      if (base !== this.#base) return undefined;
      if (status !== undefined && status.size >= bytes) continue;
      this.#base = undefined;
      return path;
    }
    return undefined;
  }
}
