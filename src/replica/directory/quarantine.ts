import { z } from 'zod';
import type { Slot } from '../../replicated-log/ids.js';
import { readChecksummedFile, writeChecksummedFile } from '../../storage/checksummed-file.js';
import type { Disk } from '../../storage/disk.js';
import { StorageDamage } from '../../storage/errors.js';

const markerFile = 'suspect';
const document = z.object({ sinceSlot: z.number().int().nonnegative() });

/**
 * Marks a data directory whose state diverged from the majority's (R13). The replica starts again only with `rebuild`,
 * which fetches the state from a peer. Its votes remain valid.
 */
export class QuarantineMarker {
  #sinceSlot: Slot | undefined;
  #lastChange = Promise.resolve();

  private constructor(
    private readonly disk: Disk,
    sinceSlot: Slot | undefined,
  ) {
    this.#sinceSlot = sinceSlot;
  }

  /** @throws StorageDamage */
  static async read(disk: Disk): Promise<QuarantineMarker> {
    const value = await readChecksummedFile(disk, markerFile);
    if (value === undefined) return new QuarantineMarker(disk, undefined);
    const parsed = document.safeParse(value);
    if (!parsed.success) {
      throw new StorageDamage(
        markerFile,
        'it does not specify a slot',
        'Start the replica with the version of Synod that wrote it',
      );
    }
    return new QuarantineMarker(disk, parsed.data.sinceSlot);
  }

  /** The checkpoint at which the state differed; undefined if the directory is not quarantined. */
  get sinceSlot(): Slot | undefined {
    return this.#sinceSlot;
  }

  set(sinceSlot: Slot): Promise<void> {
    return this.#inTurn(() => {
      this.#sinceSlot = sinceSlot;
      return writeChecksummedFile(this.disk, markerFile, { sinceSlot });
    });
  }

  /** Called when a state fetched from a peer is durable. */
  clear(): Promise<void> {
    return this.#inTurn(async () => {
      if (this.#sinceSlot === undefined) return;
      await this.disk.remove(markerFile);
      await this.disk.syncDirectory();
      this.#sinceSlot = undefined;
    });
  }

  /** A mismatch can be found while a snapshot is installed. Any failure stops the replica, so later changes fail with it. */
  #inTurn(change: () => Promise<void>): Promise<void> {
    return (this.#lastChange = this.#lastChange.then(change));
  }
}
