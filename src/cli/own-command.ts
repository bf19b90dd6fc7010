import { statSync } from 'node:fs';

/** The first word of a suggested command. A clone and an unpacked archive have `./synod`, and an installation is in PATH. */
export function ownCommand(): string {
  try {
    return statSync('synod').isFile() ? './synod' : 'synod';
  } catch {
    return 'synod';
  }
}
