import { setTimeout as sleep } from 'node:timers/promises';
import type { Random } from '../../../src/runtime/random.js';
import type { Disk, DiskFile } from '../../../src/storage/disk.js';
import { SyncedOnlyDisk } from '../../support/synced-only-disk.js';

/** Upper bound of the random delay of a sync. */
const delayBoundMs = 10;

/**
 * Power supply of all disks of a cluster. A power cut loses all unsynced data, and syncs of open disks have no effect
 * afterwards. Disks that are opened later work again.
 */
export class Power {
  #cuts = 0;

  constructor(private readonly random: Random) {}

  cut(): void {
    this.#cuts += 1;
  }

  /** Adds power cuts and random sync delays to a disk. */
  readonly wrapDisk = (disk: Disk): Disk => {
    const inner = new SyncedOnlyDisk(disk);
    const cuts = this.#cuts;
    const unlessCut = async (sync: () => Promise<void>) => {
      await sleep(this.random.below(delayBoundMs));
      if (cuts === this.#cuts) await sync();
    };
    const powered = (file: DiskFile): DiskFile => ({
      ...file,
      datasync: () => unlessCut(() => file.datasync()),
    });
    return {
      open: async (name, options) => powered(await inner.open(name, options)),
      rename: (from, to) => inner.rename(from, to),
      remove: (name) => inner.remove(name),
      list: () => inner.list(),
      syncDirectory: () => unlessCut(() => inner.syncDirectory()),
    };
  };
}
