import { Command, InvalidArgumentError, Option } from 'commander';
import { existsSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { withReport } from './report.js';
import { ownCheckout } from './systems/programs.js';
import { programIn } from './systems/synod.js';
import { rowNames } from './workloads.js';

export interface Options {
  readonly baseline?: string;
  readonly only: readonly string[];
  readonly seconds: number;
  readonly scale: number;
  readonly dataDir: string;
  readonly page?: string;
  readonly trail?: boolean;
  readonly goClient?: boolean;
}

const names = [
  ...rowNames,
  'quiet',
  'failover',
  'engine-failover',
  'sick-member',
  'volumes',
  'bulk',
  'command',
];

function parseRows(text: string): string[] {
  const selected = text.split(',');
  if (selected.every((name) => names.includes(name))) return selected;
  throw new InvalidArgumentError(`Expected a list of ${names.join(', ')}.`);
}

function parseScale(text: string): number {
  const scale = Number(text);
  if (scale > 0 && scale <= 1) return scale;
  throw new InvalidArgumentError('Expected a number above 0 and up to 1.');
}

export function parsePositive(text: string): number {
  if (!/^[1-9]\d{0,5}$/.test(text)) throw new InvalidArgumentError('Expected a positive integer.');
  return Number(text);
}

function parseCheckout(directory: string): string {
  if (!existsSync(programIn(directory)))
    throw new InvalidArgumentError('Expected a checkout in which make has run.');
  return directory;
}

function parsePath(path: string): string {
  if (!existsSync(path)) throw new InvalidArgumentError('It does not exist.');
  return path;
}

function parsePage(path: string): string {
  const page = readFileSync(parsePath(path), 'utf8');
  try {
    withReport(page, '');
  } catch {
    throw new InvalidArgumentError('It has no markers for the results.');
  }
  return path;
}

/** The default is on a disk, which /tmp need not be. */
export const dataDirOption = (): Option =>
  new Option('--data-dir <dir>', 'parent of the data directories')
    .argParser(parsePath)
    .default(join(ownCheckout, 'build'), 'build');

/** Exits the process on a usage error. */
export const parseOptions = (commandArguments: readonly string[]): Options =>
  new Command('versus-etcd')
    .description(
      'Compares this build of Synod with etcd. Both run at once, and get slices of load in alternation.',
    )
    .option(
      '--baseline <dir>',
      'compare with this built checkout instead of etcd; "." shows the noise',
      parseCheckout,
    )
    .addOption(
      new Option('--only <rows>', `run these rows and those that they need: ${names.join(', ')}`)
        .argParser(parseRows)
        .default(names, 'all'),
    )
    .option(
      '--seconds <count>',
      'begin further passes for this time; there are at least three',
      parsePositive,
      180,
    )
    .option('--scale <factor>', 'shrink the data and the work, to test the benchmark itself', parseScale, 1)
    .option('--trail', 'give each replica of this build an audit trail; "--baseline ." then shows its cost')
    .option(
      '--go-client',
      'load this build through the Go client of Synod; "--baseline ." then shows its cost',
    )
    .addOption(dataDirOption())
    .option('--page <file>', 'replace the results in this page', parsePage)
    .parse(commandArguments, { from: 'user' })
    .opts<Options>();
