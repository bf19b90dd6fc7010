import { execFile } from 'node:child_process';
import { existsSync } from 'node:fs';
import { mkdir, rm, writeFile } from 'node:fs/promises';
import { join, resolve } from 'node:path';
import { promisify } from 'node:util';

/** Builds a commit from the git history with its own Makefile, unless that was done before. Returns its directory. */
export async function builtRelease(commit: string): Promise<string> {
  const directory = resolve('build/releases', commit);
  const stamp = join(directory, '.complete');
  if (existsSync(stamp)) return directory;
  const run = (program: string, ...words: string[]) => promisify(execFile)(program, words);
  await run('git', 'cat-file', '-e', `${commit}^{commit}`).catch(() => {
    throw new Error(`commit ${commit} is not in this clone; run git fetch --unshallow`);
  });
  await rm(directory, { recursive: true, force: true });
  await mkdir(directory, { recursive: true });
  const archive = join(directory, 'source.tar');
  await run('git', 'archive', '--output', archive, commit);
  await run('tar', '--extract', '--file', archive, '--directory', directory);
  await run('make', '--directory', directory, 'build');
  await writeFile(stamp, '');
  return directory;
}
