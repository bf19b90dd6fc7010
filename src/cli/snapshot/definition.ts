import { Option } from 'commander';
import type { EngineName } from '../../replica/engine.js';
import { defaultEngine } from '../../server/defaults.js';
import {
  connectionOptions,
  jsonOption,
  parseDirectory,
  parseId,
  parsePeers,
  portOption,
  replicasOption,
  votingEngines,
  withUsageError,
} from '../flags.js';

export const saveOptions = (): Option[] => [
  ...connectionOptions(60_000),
  new Option('--data-dir <directory>', 'data directory of a stopped replica; replaces --endpoints')
    .conflicts('viewService')
    .argParser(withUsageError(parseDirectory)),
  new Option('--force', 'overwrite an existing file'),
];

/** Flags that restore a single replica; the others restore a whole cluster for `dev`. */
const singleReplica = ['id', 'peers'];

export const restoreOptions = (): Option[] => [
  new Option('--data-dir <directory>', 'directory to create; an existing one must be empty')
    .makeOptionMandatory()
    .argParser(withUsageError(parseDirectory)),
  new Option('--id <id>', 'single replica: its id').argParser(withUsageError(parseId)),
  new Option(
    '--peers <list>',
    'single replica: all replicas of the new cluster, 1=HOST:PORT,2=HOST:PORT,…',
  ).argParser(withUsageError(parsePeers)),
  replicasOption('cluster for synod dev: number of replicas').conflicts(singleReplica),
  portOption('cluster for synod dev: port of the first replica').conflicts(singleReplica),
  new Option('--engine <engine>', 'replication engine')
    .default(defaultEngine)
    .choices(votingEngines)
    .argParser(withUsageError(parseEngine)),
  jsonOption(),
];

function parseEngine(text: string): EngineName {
  const engine = votingEngines.find((name) => name === text);
  if (engine !== undefined) return engine;
  const choices = `Allowed choices are ${votingEngines.join(', ')}.`;
  throw new RangeError(
    text === 'primary-backup'
      ? `It stores nothing on disk, so there is no data directory to restore. ${choices}`
      : choices,
  );
}
