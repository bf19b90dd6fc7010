import { Option } from 'commander';
import { defaultOperations, defaultReplicas } from '../../sim/defaults.js';
import {
  allEngines,
  anyEngines,
  fileOption,
  highestSeed,
  integer,
  jsonOption,
  valueOption,
} from '../flags.js';
import type { CommandDefinition } from '../parser.js';
import type { Terminal } from '../terminal.js';
import type { SimFlags } from './plan.js';
import { noFaults } from './replay.js';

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

const simOptions = (): Option[] => [
  new Option('--engine <engine>', 'replication engine; all runs each one in turn')
    .default('paxos')
    .choices([...anyEngines, allEngines]),
  valueOption(
    '--seed <seed>',
    'simulate one seed; print its fault schedule and result',
    integer(0, highestSeed),
  ).conflicts(['seeds', 'from', 'jobs', 'record']),
  valueOption('--seeds <count>', 'number of seeds', integer(1, mostSeeds)).default(100),
  valueOption('--from <seed>', 'first seed', integer(0, highestSeed)).default(1),
  valueOption(
    '--replicas <count>',
    'cluster size, an odd number from 3 to 9; every fifth seed adds two replicas',
    parseReplicas,
  ).default(defaultReplicas),
  valueOption(
    '--groups <count>',
    'simulate this many groups, among which keys move',
    integer(2, 30),
  ).conflicts(['totals', 'page']),
  new Option('--archive', 'simulate backups and the archive, and compare restores with a model').conflicts([
    'totals',
    'record',
    'page',
  ]),
  valueOption('--operations <count>', 'client operations per seed', integer(1, mostOperations)).default(
    defaultOperations,
  ),
  valueOption('--steps <count>', 'stop each simulation after this many events', integer(1, mostSteps)),
  valueOption(
    '--faults <numbers>',
    `with --seed: inject only these faults, such as 3,7,9 or ${noFaults}`,
    parseFaults,
  ),
  valueOption('--jobs <count>', 'number of worker processes', integer(1, mostJobs)).default(
    undefined,
    'one per core',
  ),
  new Option('--trace', 'with --seed: print every event').conflicts('json'),
  fileOption('--page', 'with --seed: write a step-by-step diagram of the run to this HTML file'),
  fileOption('--picture', 'with --seed: HTML file for the diagram of a linearizability violation').default(
    undefined,
    'synod-sim-ENGINE-SEED.html',
  ),
  fileOption(
    '--record',
    'append results to this file in parts of 1000 seeds; skip parts already recorded for this commit',
  ).conflicts('steps'),
  fileOption('--totals', 'print the totals recorded in this file, without simulating').conflicts([
    ...['engine', 'seed', 'seeds', 'from', 'replicas', 'operations', 'steps', 'faults'],
    ...['jobs', 'trace', 'page', 'picture', 'record'],
  ]),
  jsonOption(),
];

export const simDefinition = (): CommandDefinition => ({
  name: 'sim',
  description: 'simulate clusters with injected faults, reproducibly from a seed',
  options: simOptions(),
  example: 'synod sim --engine omnipaxos --seeds 1000',
  load: async () => {
    const { simCommand } = await import('./command.js');
    return (flags: SimFlags, terminal: Terminal) => simCommand(flags, terminal);
  },
});
