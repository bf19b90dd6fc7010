import { Command, InvalidArgumentError, Option } from 'commander';
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { ownCheckout } from './systems/programs.js';
import { programIn } from './systems/synod.js';
import { rowNames } from './workloads.js';

export interface Options {
  readonly baseline?: string;
  readonly only: readonly string[];
  readonly seconds: number;
  readonly dataDir: string;
  readonly page?: string;
}

function parseRows(text: string): string[] {
  const names = text.split(',');
  if (names.every((name) => rowNames.includes(name))) return names;
  throw new InvalidArgumentError(`Expected a list of ${rowNames.join(', ')}.`);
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
      new Option('--only <rows>', `run these rows and those that they need: ${rowNames.join(', ')}`)
        .argParser(parseRows)
        .default(rowNames, 'all'),
    )
    .option('--seconds <count>', 'repeat the rows for this time; each runs at least once', parsePositive, 290)
    .addOption(dataDirOption())
    .option('--page <file>', 'replace the results in this page', parsePath)
    .parse(commandArguments, { from: 'user' })
    .opts<Options>();
