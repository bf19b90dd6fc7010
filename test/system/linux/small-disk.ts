import { closeSync, mkdirSync, openSync, rmSync, statSync, truncateSync } from 'node:fs';
import { join } from 'node:path';
import { fill } from './fill.js';
import { run } from './run.js';

/** Only one replica has a small disk, so the others go on accepting writes. */
export function smallDisk(path: string, mebibytes = 200) {
  mkdirSync(path);
  run('mount', '-t', 'tmpfs', '-o', `size=${mebibytes}m`, 'tmpfs', path);
  const filler = join(path, 'filler');
  let file = -1;
  return {
    fill(freeBytes: number) {
      fill(filler);
      truncateSync(filler, statSync(filler).size - freeBytes);
      // A deleted file keeps its space while it is open, and the replica finds no foreign file.
      file = openSync(filler, 'r');
      rmSync(filler);
    },
    free: () => closeSync(file),
    unmount: () => run('umount', '--lazy', path),
  };
}
