import { execFile } from 'node:child_process';
import { mkdir } from 'node:fs/promises';
import { resolve } from 'node:path';
import { promisify } from 'node:util';
import { inTurn } from '../../../support/in-turn.js';
import { canRollFrom, releases, type Release } from '../releases.js';

/** A build takes long, and the fixtures have the files of every release. So the earlier releases take turns. */
export const releasesOfRun: readonly Release[] = [
  ...inTurn(releases.filter((release) => !canRollFrom(release))),
  ...releases.filter(canRollFrom),
];

const buildScript = `
  commit=$1 directory=$2
  [ ! -e "$directory/.complete" ] || exit 0
  git cat-file -e "$commit^{commit}" || { echo "commit $commit is not in this clone; run git fetch --unshallow" >&2; exit 1; }
  rm -rf "$directory"
  mkdir "$directory"
  git archive --output "$directory/source.tar" "$commit"
  tar --extract --file "$directory/source.tar" --directory "$directory"
  make --directory "$directory" build
  touch "$directory/.complete"`;

/** Builds a commit from the git history with its own Makefile, unless that was done before. Returns its directory. */
export async function builtRelease(commit: string): Promise<string> {
  await mkdir('build/releases', { recursive: true });
  const directory = resolve('build/releases', commit);
  // Test files that run side by side can need the same release.
  await promisify(execFile)('flock', [`${directory}.lock`, 'sh', '-ec', buildScript, '-', commit, directory]);
  return directory;
}
