import { execFileSync, spawnSync } from 'node:child_process';
import { existsSync, readdirSync, readFileSync } from 'node:fs';
import { basename, join } from 'node:path';

/** A failure that the user can correct. Its message is one sentence, and is printed without a stack trace. */
export class ReleaseError extends Error {}

export const jsonIn = (path) => JSON.parse(readFileSync(path, 'utf8'));

/** Returns the standard output of a program. Throws a ReleaseError if the program fails, which has then printed the reason. */
export function run(program, words, options = {}) {
  try {
    return execFileSync(program, words, {
      encoding: 'utf8',
      stdio: ['ignore', 'pipe', 'inherit'],
      ...options,
    }).trim();
  } catch (error) {
    throw new ReleaseError(
      `${program} ${words[0]} has failed (${error.code ?? error.signal ?? `exit code ${error.status}`}).`,
    );
  }
}

/** Returns false if the program fails, is not installed, or cannot run on this machine. */
export const succeeds = (program, words, options = {}) =>
  spawnSync(program, words, { stdio: 'ignore', ...options }).status === 0;

export const filesIn = (folder) =>
  readdirSync(folder, { recursive: true, withFileTypes: true })
    .filter((entry) => entry.isFile())
    .map((entry) => join(entry.parentPath, entry.name))
    .sort();

const isLicense = (path) =>
  /^(licen[cs]e|copying|copyright|notice|patents|runtime\.library)/i.test(basename(path));

/** Also searches subfolders, because packages include the code of others. */
export const licenseFilesIn = (folder) => (existsSync(folder) ? filesIn(folder).filter(isLicense) : []);

export function noticeOf(title, licenseFiles) {
  const texts = new Set(licenseFiles.map((path) => readFileSync(path, 'utf8').trimEnd()));
  return [`==> ${title} <==`, ...texts, ''].join('\n\n');
}
