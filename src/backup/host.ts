import { nodeFiles } from '../etcd-data/file.js';
import { realClock } from '../nodejs/clock.js';
import { realRandom } from '../nodejs/random.js';
import type { Clock } from '../runtime/clock.js';
import type { Files } from '../runtime/files.js';
import type { Random } from '../runtime/random.js';

/** What backups and the archive take from the machine. The simulator supplies its own. */
export interface BackupHost {
  readonly clock: Clock;
  /** Unix time in whole milliseconds. It can step in either direction. */
  readonly wallClockMs: () => number;
  readonly random: Random;
  readonly files: Files;
}

export const realHost: BackupHost = {
  clock: realClock,
  wallClockMs: () => Date.now(),
  random: realRandom,
  files: nodeFiles,
};
