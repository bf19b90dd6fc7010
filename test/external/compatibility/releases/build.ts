// Builds the releases that the tests of this seed need.
import { builtRelease, releasesOfRun } from './release.js';

for (const { name, commit } of releasesOfRun) console.log(`${name} is in ${await builtRelease(commit)}`);
