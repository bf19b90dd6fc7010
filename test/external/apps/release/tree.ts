import { resolve } from 'node:path';
import { version } from '../../../../src/bootstrap/defaults.js';

/** The unpacked archive that `make release` has built for this machine. */
export const tree = resolve(
  `build/release/synod-${version}-linux-${process.arch === 'x64' ? 'amd64' : process.arch}`,
);
