import { execFileSync } from 'node:child_process';
import { createHash } from 'node:crypto';
import { existsSync, mkdirSync, readFileSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import type { Result } from './result.js';

export interface Run {
  readonly seed: number;
  readonly startDateMs: number;
  /** The time that the run has taken, without its interruptions. */
  elapsedMs: number;
  /** A failed file stays here too, so that a continuation is no second attempt. */
  readonly results: Result[];
}

const folder = 'build/test-all';
const git = (words: string[], input = ''): Buffer =>
  execFileSync('git', words, { input, maxBuffer: 2 ** 30 });

/** Keeps an unfinished run on disk. Only the same source and the same settings find it again. */
export class Journal {
  readonly #path: string;

  constructor(settings: readonly string[]) {
    const untracked = git(['ls-files', '--others', '--exclude-standard']).toString();
    const hash = createHash('sha256')
      .update(JSON.stringify(settings))
      .update(git(['rev-parse', 'HEAD']))
      .update(git(['diff', '--binary', 'HEAD']))
      .update(git(['hash-object', '--stdin-paths'], untracked));
    this.#path = `${folder}/${hash.digest('hex').slice(0, 16)}.json`;
  }

  read(): Run | undefined {
    return existsSync(this.#path) ? (JSON.parse(readFileSync(this.#path, 'utf8')) as Run) : undefined;
  }

  write(run: Run): void {
    mkdirSync(folder, { recursive: true });
    writeFileSync(`${this.#path}.new`, JSON.stringify(run), { flush: true });
    renameSync(`${this.#path}.new`, this.#path);
  }

  remove(): void {
    rmSync(this.#path, { force: true });
  }
}
