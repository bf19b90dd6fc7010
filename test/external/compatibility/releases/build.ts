// Builds all releases before the files of `make compat` run side by side.
import { releases } from '../releases.js';
import { builtRelease } from './release.js';

for (const { name, commit } of releases) console.log(`${name} is in ${await builtRelease(commit)}`);
