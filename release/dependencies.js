// Installs the dependencies of Synod for the processor of the archive, which need not be that of this machine.
//
// Settings of the user can override flags such as --omit=dev. So npm gets a manifest and a lock file that
// leave it no choice: they have no development dependencies, and each native addon fits either every machine or none.
import { spawnSync } from 'node:child_process';
import { existsSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { exactInstallFlags, reviewNpmLog } from '../scripts/npm-ci.js';
import { jsonIn, ReleaseError } from './tools.js';

function fits(entry, platform) {
  const allows = ([field, value]) => entry[field]?.includes(value) ?? true;
  return Object.entries(platform).every(allows);
}

function entryFor(entry, platform) {
  if (!fits(entry, platform)) return { ...entry, os: ['none'] };
  return { ...entry, os: undefined, cpu: undefined, libc: undefined, devDependencies: undefined };
}

/** Writes package.json, package-lock.json and node_modules to the folder. Returns the paths of the packages within it. */
export function installDependencies(folder, cpu) {
  const platform = { os: 'linux', cpu, libc: 'glibc' };
  const write = (name, value) => writeFileSync(join(folder, name), JSON.stringify(value));
  const lock = jsonIn('package-lock.json');
  const entries = Object.entries(lock.packages).filter(([, entry]) => !entry.dev);
  const packages = Object.fromEntries(entries.map(([path, entry]) => [path, entryFor(entry, platform)]));
  write('package-lock.json', { ...lock, packages });
  write('package.json', { ...jsonIn('package.json'), devDependencies: undefined });
  const words = ['ci', ...exactInstallFlags, '--no-bin-links', '--no-audit'];
  const { status, stderr } = spawnSync('npm', words, { cwd: folder, encoding: 'utf8' });
  const problem = reviewNpmLog(stderr ?? '') ?? (status === 0 ? undefined : 'npm ci has failed');
  if (problem !== undefined) throw new ReleaseError(`${problem}.`);

  // The native addons are optional packages, and npm succeeds even if it could not download them.
  const paths = entries.filter(([path, entry]) => path !== '' && fits(entry, platform)).map(([path]) => path);
  const missing = paths.find((path) => !existsSync(join(folder, path, 'package.json')));
  if (missing !== undefined)
    throw new ReleaseError(`npm did not install ${missing}, which the archive needs.`);
  return paths;
}
