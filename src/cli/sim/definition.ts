import { Option } from 'commander';
import { defaultOperations, defaultReplicas } from '../../sim/defaults.js';
import { anyEngines, jsonOption, parseFile, parseWholeNumber, withUsageError } from '../flags.js';
import { noFaults } from './replay.js';

/** The choice of `--engine` that runs each engine in turn. */
export const allEngines = 'all';

export const highestSeed = 2 ** 32 - 1;
const mostSeeds = 10_000_000;
const fewestReplicas = 3;
const mostReplicas = 9;
const mostOperations = 100_000;
const mostSteps = 3_000_000;
const mostJobs = 256;
/** Above the number of faults in any schedule. */
const highestFault = 999;

function parseReplicas(text: string): number {
  const count = /^\d$/.test(text) ? Number(text) : NaN;
  if (count >= fewestReplicas && count <= mostReplicas && count % 2 === 1) return count;
  throw new RangeError(`Expected an odd number from ${fewestReplicas} to ${mostReplicas}`);
}

function parseFaults(text: string): number[] {
  if (text === noFaults) return [];
  const numbers = text.split(',').map((number) => {
    if (/^\d{1,3}$/.test(number) && Number(number) <= highestFault) return Number(number);
    throw new RangeError(`Expected comma-separated fault numbers, as printed with --seed, or "${noFaults}"`);
  });
  return [...new Set(numbers)].sort((one, other) => one - other);
}

const whole = (lowest: number, highest: number) =>
  withUsageError((text) => parseWholeNumber(text, lowest, highest));

/** The flags of `synod sim`. */
export const simOptions = (): Option[] => [
  new Option('--engine <engine>', 'replication engine; all runs each in turn')
    .default('paxos')
    .choices([...anyEngines, allEngines]),
  new Option('--seed <seed>', 'simulate one seed; print its fault schedule and result')
    .conflicts(['seeds', 'from', 'jobs', 'record'])
    .argParser(whole(0, highestSeed)),
  new Option('--seeds <count>', 'number of seeds').default(100).argParser(whole(1, mostSeeds)),
  new Option('--from <seed>', 'first seed').default(1).argParser(whole(0, highestSeed)),
  new Option(
    '--replicas <count>',
    'cluster size, an odd number from 3 to 9; every fifth seed has two replicas more',
  )
    .default(defaultReplicas)
    .argParser(withUsageError(parseReplicas)),
  new Option('--operations <count>', 'client operations per seed')
    .default(defaultOperations)
    .argParser(whole(1, mostOperations)),
  new Option('--steps <count>', 'end each simulation after this many events').argParser(whole(1, mostSteps)),
  new Option('--faults <numbers>', `with --seed: inject only these faults: 3,7,9, or ${noFaults}`).argParser(
    withUsageError(parseFaults),
  ),
  new Option('--jobs <count>', 'number of worker processes')
    .default(undefined, 'one per core')
    .argParser(whole(1, mostJobs)),
  new Option('--trace', 'with --seed: print every event').conflicts('json'),
  new Option('--page <file>', 'with --seed: draw the run in this HTML file, step by step').argParser(
    withUsageError(parseFile),
  ),
  new Option('--picture <file>', 'with --seed: HTML file for a linearizability violation')
    .default(undefined, 'synod-sim-ENGINE-SEED.html')
    .argParser(withUsageError(parseFile)),
  new Option(
    '--record <file>',
    'append results to this file in parts of 1000 seeds; skip parts recorded for this commit',
  )
    .conflicts(['steps'])
    .argParser(withUsageError(parseFile)),
  new Option('--totals <file>', 'print the totals recorded in this file; simulate nothing')
    .conflicts([
      ...['engine', 'seed', 'seeds', 'from', 'replicas', 'operations', 'steps', 'faults'],
      ...['jobs', 'trace', 'page', 'picture', 'record'],
    ])
    .argParser(withUsageError(parseFile)),
  jsonOption(),
];
