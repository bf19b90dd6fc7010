import { z } from 'zod';
import { readChecksummedFile, writeChecksummedFile } from '../../storage/checksummed-file.js';
import { NoSpaceError, type Disk } from '../../storage/disk.js';
import { StorageDamage } from '../../storage/errors.js';
import { removeIfExists } from '../../storage/file-operations.js';

const recordFile = 'upgrade';

const document = z.object({
  directoryId: z.string(),
  bootCounter: z.number(),
  stateVersion: z.number(),
  waitedMs: z.number().nonnegative(),
});

/** One start of a replica on a directory. */
type Start = Pick<z.infer<typeof document>, 'directoryId' | 'bootCounter'>;

/** How long a replica has waited for a state version; see state-version.ts. */
export type RecordedWait = Pick<z.infer<typeof document>, 'stateVersion' | 'waitedMs'>;

/**
 * Carries the wait of an upgrade from one start to the next. An earlier release ignores the file, but counts its own starts, so a gap
 * in the boot counters reveals a rollback. A record that is lost only lengthens the wait, so neither damage nor a full disk is an error.
 */
export class UpgradeRecord {
  #lastChange = Promise.resolve();

  private constructor(
    private readonly disk: Disk,
    private readonly start: Start,
    /** The wait up to this start; undefined unless the previous start has recorded one. */
    readonly recovered: RecordedWait | undefined,
  ) {}

  /** @param names the files of the directory @throws StorageFailure */
  static async open(disk: Disk, names: readonly string[], start: Start): Promise<UpgradeRecord> {
    const found = names.includes(recordFile) ? await readRecord(disk) : undefined;
    const follows = found?.directoryId === start.directoryId && found.bootCounter + 1 === start.bootCounter;
    const record = new UpgradeRecord(disk, start, follows ? found : undefined);
    // A start that fails from here on must not look like one of an earlier release.
    if (follows) await record.save(found);
    return record;
  }

  /** @throws StorageFailure */
  save({ stateVersion, waitedMs }: RecordedWait): Promise<void> {
    return this.#inTurn(() =>
      writeChecksummedFile(this.disk, recordFile, { ...this.start, stateVersion, waitedMs }),
    );
  }

  /** @throws StorageFailure */
  remove(): Promise<void> {
    return this.#inTurn(() => removeIfExists(this.disk, recordFile));
  }

  /** Resolves when no change is running. Its caller has received any failure. */
  close(): Promise<void> {
    return this.#lastChange.catch(() => undefined);
  }

  #inTurn(change: () => Promise<void>): Promise<void> {
    return (this.#lastChange = this.#lastChange.then(change).catch((error: unknown) => {
      if (!(error instanceof NoSpaceError)) throw error;
    }));
  }
}

async function readRecord(disk: Disk): Promise<z.infer<typeof document> | undefined> {
  try {
    return document.safeParse(await readChecksummedFile(disk, recordFile)).data;
  } catch (error) {
    if (error instanceof StorageDamage) return undefined;
    throw error;
  }
}
