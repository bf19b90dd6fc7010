import { readdirSync } from 'node:fs';
import { join } from 'node:path';
import { parseArgs } from 'node:util';
import { RunStore } from './run-store.js';
import { runSuite, type Suite } from './run-suite.js';
import { formatTable } from './run-table.js';

/** Runs scenario suites repeatedly: `make scenarios RUNS=20 SUITE=paxos JOBS=2`. */

const buildDirectory = 'build';
const testDirectory = join(buildDirectory, 'test', 'correctness', 'scenarios');

/** Suites whose files repeat their tests themselves, in a single run. */
const suitesWithRounds: readonly string[] = ['durability'];

/** Each folder with tests is a suite, except `harness`. */
function findSuites(only: string, runCount: number, variant: string, engines: readonly string[]): Suite[] {
  const testsIn = (name: string) =>
    readdirSync(join(testDirectory, name))
      .filter((file) => file.endsWith('.test.js'))
      .sort();
  const names = readdirSync(testDirectory, { withFileTypes: true })
    .filter((entry) => entry.isDirectory() && entry.name !== 'harness')
    .map(({ name }) => name)
    .filter((name) => only === '' || name === only);
  return names.sort().flatMap((name): Suite[] => {
    const own = testsIn(name);
    const pathOf = (file: string) => join(testDirectory, name, file);
    const partOf = (file: string) => `${name}-${file.replace(/(\.soak)?\.test\.js$/, '')}${variant}`;
    if (!suitesWithRounds.includes(name))
      return [{ name: `${name}${variant}`, files: own.map(pathOf), isAlone: false }];
    // Each engine gets its own process, because the duration of one run is limited.
    return engines.flatMap((engine) =>
      own.map((file) => ({
        name: `${partOf(file)}-${engine}-${runCount}`,
        files: [pathOf(file)],
        rounds: runCount,
        engine,
        isAlone: true,
      })),
    );
  });
}

const atLeastOne = (option: string, text: string): number => {
  const value = Number(text);
  if (!Number.isInteger(value) || value < 1)
    throw new RangeError(`${option} is "${text}"; write a number from 1`);
  return value;
};

/**
 * Runs each suite until `runCount` runs are complete, `jobCount` at a time, and then the suites that must run alone. Returns
 * whether all runs passed.
 */
async function runAll(suites: readonly Suite[], runCount: number, jobCount: number): Promise<boolean> {
  const store = new RunStore(buildDirectory);
  const finished = new Map(suites.map(({ name }) => [name, store.completeRuns(name)]));
  const missing = suites.flatMap((suite) => {
    const wanted = suite.rounds === undefined ? runCount : 1;
    const count = Math.max(0, wanted - finished.get(suite.name)!.length);
    return Array.from({ length: count }, () => suite);
  });
  const work = async (waiting: Suite[]) => {
    for (let suite = waiting.shift(); suite !== undefined; suite = waiting.shift()) {
      const run = await runSuite(suite, store);
      const runs = finished.get(suite.name)!;
      runs.push(run);
      const outcome = run.passed ? 'passed' : `FAILED, see ${store.outputPath(suite.name, run.seed)}`;
      const progress = `${suite.name} ${runs.length}/${suite.rounds === undefined ? runCount : 1}`;
      console.log(`${progress}  seed ${run.seed}  ${run.seconds.toFixed(1)} s  ${outcome}`);
    }
  };
  const beside = missing.filter(({ isAlone }) => !isAlone);
  await Promise.all(Array.from({ length: jobCount }, () => work(beside)));
  await work(missing.filter(({ isAlone }) => isAlone));
  console.log(`\nresults in ${store.directory}`);
  for (const [name, runs] of finished) console.log(`\n${formatTable(name, runs)}`);
  return [...finished.values()].flat().every(({ passed }) => passed);
}

const { values } = parseArgs({
  options: {
    runs: { type: 'string', default: '20' },
    suite: { type: 'string', default: '' },
    jobs: { type: 'string', default: '1' },
    disk: { type: 'string', default: 'none' },
    reads: { type: 'string', default: 'barrier' },
    engine: { type: 'string', default: '' },
  },
});
// Read by variant.ts in the test processes.
process.env['SYNOD_DISK'] = values.disk;
process.env['SYNOD_READS'] = values.reads;
const variant = `${values.disk === 'none' ? '' : '-disk'}${values.reads === 'barrier' ? '' : '-log-reads'}`;
const engines = values.engine === '' ? ['omnipaxos', 'paxos'] : [values.engine];
const runCount = atLeastOne('RUNS', values.runs);
const suites = findSuites(values.suite, runCount, variant, engines);
if (suites.length === 0) throw new RangeError(`there is no suite "${values.suite}" in ${testDirectory}`);
const allGood = await runAll(suites, runCount, atLeastOne('JOBS', values.jobs));
process.exitCode = allGood ? 0 : 1;
