import { readFileSync, writeFileSync } from 'node:fs';
import { resolve } from 'node:path';
import { parseArgs } from 'node:util';
import { z } from 'zod';
import { mutants } from './all-mutants.js';
import { Journal } from './journal.js';
import type { Mutant } from './mutant.js';
import { detectorOf, search, taskFor, type Detector } from './search.js';
import { runTrial, type Trial } from './trial.js';

/** Runs all mutants: `make mutants`, or `node build/test/correctness/mutants/run.js --help`. */

const help = `Simulates Synod with one injected bug (a mutant) at a time, and reports which check detects it.

  --only NAME      run only this mutant; can be repeated
  --folder DIR     run only the mutants that change a file below DIR, such as src/state; can be repeated
  --limit N        maximum number of seeds for each mutant (default 300)
  --jobs N         number of parallel processes (default 2)
  --json           print one JSON object a line
  --record         store the seeds and the test cases that caught the mutants, for later runs to try first
  --list           list the mutants instead of running them
  --help           show this help

The exit code is 1 if a mutant survives, or causes only hangs and timeouts.
A further run on the same build continues from the results in build/mutants.
`;

/** Prefix of the controls, which run the unmodified code. */
const unchanged = 'none';

/** Number of seeds for each control. */
const controlSeeds = 20;

const seedsFile = new URL('../../../../test/correctness/mutants/seeds.json', import.meta.url);
const seedsSchema = z.record(z.string(), z.union([z.number(), z.string()]));
const recorded = seedsSchema.parse(JSON.parse(readFileSync(seedsFile, 'utf8')));
/** What has last caught each mutant. */
const detectors = new Map(Object.entries(recorded));

const atLeastOne = (option: string, text: string): number => {
  const value = Number(text);
  if (Number.isInteger(value) && value >= 1) return value;
  throw new RangeError(`--${option} is "${text}"; write a number from 1`);
};

function selected(names: readonly string[]): readonly Mutant[] {
  if (names.length === 0) return [...controls(), ...mutants];
  const known = new Map([...controls(), ...mutants].map((mutant) => [mutant.name, mutant]));
  return names.map((name) => {
    const mutant = known.get(name);
    if (mutant === undefined) throw new RangeError(`there is no mutant "${name}"; --list names all`);
    return mutant;
  });
}

/** A folder without mutants is an error, so that a misspelled name cannot pass. */
function inFolders(candidates: readonly Mutant[], folders: readonly string[]): readonly Mutant[] {
  if (folders.length === 0) return candidates;
  const found = folders.flatMap((folder) => {
    const inside = candidates.filter(({ edits }) =>
      edits.some(({ file }) => resolve('src', file).startsWith(`${resolve(folder)}/`)),
    );
    if (inside.length === 0) throw new RangeError(`no mutant changes a file below ${folder}`);
    return inside;
  });
  return [...new Set(found)];
}

/** One unmodified control for each engine. */
function controls(): Mutant[] {
  const engines = [...new Set(mutants.map(({ engine }) => engine))];
  return engines.map((engine) => ({
    name: `${unchanged}-${engine}`,
    rule: 'none: the unmodified code',
    engine,
    edits: [],
  }));
}

function formatResult({ name, engine, detectedBy }: Mutant, trial: Trial): string {
  const { verdict, check, message, seed, seeds, testCase, seconds, unexecuted } = trial;
  const time = `(${seconds.toFixed(1)} s)`;
  if (verdict === 'caught')
    return `caught      ${name}  by ${detectedBy ?? `seed ${seed}`} ${time}: ${check}`;
  if (verdict === 'timed out')
    return `NOT CAUGHT  ${name}  only a timeout in ${testCase || `seed ${seed}`} ${time}: ${message}`;
  const where = unexecuted.length === 0 ? '' : `; never executed: ${unexecuted.join('; ')}`;
  return `NOT CAUGHT  ${name}  in ${detectedBy ?? `${seeds} seeds of ${engine}`} ${time}${where}`;
}

interface Settings {
  readonly limit: number;
  readonly jobs: number;
  readonly json: boolean;
  readonly record: boolean;
  readonly journal: Journal;
}

/** Many mutants are caught by the same run. */
const unchangedTrials = new Map<string, Promise<Trial>>();

/** @throws Error if the unmodified code fails this seed or case as well, which makes the result meaningless */
async function checkUnchanged(mutant: Mutant, detector: Detector): Promise<void> {
  const clean = { ...mutant, name: unchanged, rule: '', edits: [] };
  const fields = Object.entries(clean).toSorted(([one], [other]) => one.localeCompare(other));
  const key = JSON.stringify([detector, fields]);
  const trial = await unchangedTrials.getOrInsertComputed(key, () => runTrial(taskFor(clean, detector)));
  if (trial.verdict !== 'survived')
    throw new Error(
      `${mutant.name}: the unmodified code fails ${JSON.stringify(detector)} as well, by ${trial.check}: ${trial.message}`,
    );
}

function recordDetectors(): void {
  const entries = mutants.map(({ name }) => [name, detectors.get(name) ?? 1] as const);
  const unusual = entries.filter(([, detector]) => detector !== 1);
  writeFileSync(seedsFile, `${JSON.stringify(Object.fromEntries(unusual), null, 2)}\n`);
}

async function judge(mutant: Mutant, seedLimit: number): Promise<Trial> {
  if (mutant.edits.length === 0) return await runTrial({ mutant, firstSeed: 1, seedLimit });
  const trial = await search(mutant, detectors.get(mutant.name), seedLimit, runTrial);
  if (trial.verdict === 'caught') await checkUnchanged(mutant, detectorOf(mutant, trial));
  return trial;
}

/** Runs one mutant and prints the result. Returns whether the result is as expected. */
async function runMutant(mutant: Mutant, { limit, json, record, journal }: Settings): Promise<boolean> {
  const { name, rule, engine } = mutant;
  const isControl = mutant.edits.length === 0;
  const seedLimit = isControl ? Math.min(limit, controlSeeds) : limit;
  const key = isControl ? `${name} ${seedLimit}` : name;
  try {
    const trial = journal.get(key) ?? (await judge(mutant, seedLimit));
    const isExpected = trial.verdict === (isControl ? 'survived' : 'caught');
    if (isExpected) journal.add(key, trial);
    if (isExpected && record && !isControl) {
      detectors.set(name, detectorOf(mutant, trial));
      recordDetectors();
    }
    if (json) console.log(JSON.stringify({ name, rule, engine, ...trial }));
    else if (isControl && isExpected) console.log(`passed      ${name}  ${trial.seeds} seeds`);
    else console.log(formatResult(mutant, trial));
    return isExpected;
  } catch (error) {
    console.error(`NOT RUN     ${String(error)}`);
    return false;
  }
}

/** Returns whether all mutants are killed and all controls pass. */
async function runAll(selected: readonly Mutant[], settings: Settings): Promise<boolean> {
  const queue = [...selected];
  let asExpected = 0;
  const work = async () => {
    for (let mutant = queue.shift(); mutant !== undefined; mutant = queue.shift()) {
      if (await runMutant(mutant, settings)) asExpected += 1;
    }
  };
  await Promise.all(Array.from({ length: settings.jobs }, work));
  const controlCount = selected.filter(({ edits }) => edits.length === 0).length;
  if (!settings.json) {
    console.log(
      `\n${asExpected} of ${selected.length} as expected: every mutant must be caught within ${settings.limit} seeds, ` +
        `and the unmodified code must pass (${controlCount} controls)`,
    );
  }
  return asExpected === selected.length;
}

const { values } = parseArgs({
  options: {
    only: { type: 'string', multiple: true, default: [] },
    folder: { type: 'string', multiple: true, default: [] },
    limit: { type: 'string', default: '300' },
    jobs: { type: 'string', default: '2' },
    json: { type: 'boolean', default: false },
    record: { type: 'boolean', default: false },
    list: { type: 'boolean', default: false },
    help: { type: 'boolean', default: false },
  },
});
if (values.help) {
  console.log(help);
} else if (values.list) {
  for (const { name, engine, rule } of inFolders(mutants, values.folder))
    console.log(`${name}  (${engine})  ${rule}`);
} else {
  const limit = atLeastOne('limit', values.limit);
  const jobs = atLeastOne('jobs', values.jobs);
  const isGood = await runAll(inFolders(selected(values.only), values.folder), {
    limit,
    jobs,
    json: values.json,
    record: values.record,
    journal: new Journal('build'),
  });
  process.exitCode = isGood ? 0 : 1;
}
