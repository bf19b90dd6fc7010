import { nodeFiles } from '../etcd-data/file.js';
import { realClock } from '../nodejs/clock.js';
import { roomIn, type DataPlace, type Room } from '../nodejs/data-reserve.js';
import type { FileThread } from '../nodejs/file-thread.js';
import { realRandom } from '../nodejs/random.js';
import type { Clock } from '../runtime/clock.js';
import type { Files } from '../runtime/files.js';
import type { Random } from '../runtime/random.js';
import { withinRoom } from './space.js';

/** What backups and the archive take from the machine. The simulator supplies its own. */
export interface BackupHost {
  readonly clock: Clock;
  /** Unix time in whole milliseconds. It can step in either direction. */
  readonly wallClockMs: () => number;
  readonly random: Random;
  readonly files: Files;
  /** Whether the data shares the disk, and needs the space of older backups. Default: never. */
  readonly isCrowdingData?: () => Promise<boolean>;
}

export const realHost: BackupHost = {
  clock: realClock,
  wallClockMs: () => Date.now(),
  random: realRandom,
  files: nodeFiles,
};

/** The host of a replica, whose backups take neither a thread nor the space that its data needs. */
export function hostBesideData(
  directory: string,
  thread: FileThread,
  data: () => DataPlace | undefined,
  wallClockMs: () => number,
): BackupHost {
  const room = (): Promise<Room> => roomIn(directory, thread, data());
  return {
    ...realHost,
    wallClockMs,
    files: withinRoom(thread, room),
    isCrowdingData: async () => {
      const { spareBytes, reserveBytes } = await room();
      // A trail on the same disk grows to the edge of the reserve, and must not displace backups with that.
      return spareBytes < -reserveBytes / 2;
    },
  };
}
