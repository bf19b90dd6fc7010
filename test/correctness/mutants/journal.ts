import { createHash } from 'node:crypto';
import { appendFileSync, globSync, mkdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { z } from 'zod';
import type { Trial } from './trial.js';

const lineSchema = z.tuple([
  z.string(),
  z.object({
    verdict: z.enum(['caught', 'timed out', 'survived']),
    check: z.string(),
    message: z.string(),
    seed: z.number(),
    testCase: z.string(),
    seeds: z.number(),
    seconds: z.number(),
    unexecuted: z.array(z.string()),
  }),
]);

/** Changes with the compiled product, tests and mutants. */
function fingerprintOf(build: string): string {
  const hash = createHash('sha256');
  for (const file of globSync('{gen,src,test}/**/*.js', { cwd: build }).toSorted())
    hash.update(file).update(readFileSync(join(build, file)));
  return hash.digest('hex').slice(0, 16);
}

/** The results that earlier runs on the same build have found, so that an interrupted run can continue. */
export class Journal {
  readonly #file: string;
  readonly #trials = new Map<string, Trial>();

  constructor(build: string) {
    const folder = join(build, 'mutants');
    mkdirSync(folder, { recursive: true });
    this.#file = join(folder, `${fingerprintOf(build)}.jsonl`);
    const lines = readFileSync(this.#file, { encoding: 'utf8', flag: 'a+' }).split('\n');
    for (const line of lines) {
      try {
        const [key, trial] = lineSchema.parse(JSON.parse(line));
        this.#trials.set(key, trial);
      } catch {
        // An interruption can tear a line. Its mutant runs again.
      }
    }
  }

  get(key: string): Trial | undefined {
    return this.#trials.get(key);
  }

  add(key: string, trial: Trial): void {
    if (this.#trials.has(key)) return;
    this.#trials.set(key, trial);
    appendFileSync(this.#file, `\n${JSON.stringify([key, trial])}`);
  }
}
