// Describes a built release for surface.test.ts. Run it once for each release, and commit its files:
//   node build/test/external/compatibility/surface-write.js COMMIT DIRECTORY
import { copyFile } from 'node:fs/promises';
import { join } from 'node:path';
import { describeSurface, releasesFolder, writeSurface } from './surface.js';

const [commit, directory] = process.argv.slice(2);
if (commit === undefined || directory === undefined) {
  console.error('usage: surface-write.js COMMIT DIRECTORY');
  process.exit(64);
}
await writeSurface(await describeSurface(directory), join(releasesFolder, commit));
// `make lint` compares proto/ with this file.
await copyFile(join(directory, 'build/descriptors.binpb'), join(releasesFolder, commit, 'descriptors.binpb'));
