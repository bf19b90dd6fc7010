import { Option } from 'commander';
import {
  defaultReplicaCount,
  engineOption,
  logLevelOption,
  parseDirectory,
  parseId,
  parseWholeNumber,
  portOption,
  replicasOption,
  withUsageError,
} from '../flags.js';
import {
  deadPingsOption,
  electionTimeoutOption,
  inMemoryOption,
  pingIntervalOption,
} from '../serve/flags.js';

export const defaultDirectory = 'data';

export const devOptions = (): Option[] => [
  replicasOption('number of replicas').default(defaultReplicaCount),
  new Option('--spares <count>', 'further replicas, which do not vote until they replace a lost one')
    .default(0)
    .argParser(withUsageError((text) => parseWholeNumber(text, 0, 15))),
  engineOption(),
  electionTimeoutOption(),
  pingIntervalOption(),
  deadPingsOption(),
  portOption('port of the first replica; the others use the following ports'),
  new Option('--data-dir <directory>', 'directory for the data of all replicas')
    .default(defaultDirectory)
    .conflicts('inMemory')
    .argParser(withUsageError(parseDirectory)),
  inMemoryOption(),
  new Option('--tls', 'encrypt and authenticate all connections, with certificates in the data directory'),
  new Option(
    '--rebuild <id>',
    'start this replica although its data directory is quarantined: keep its votes, fetch its state from peers',
  )
    .conflicts('inMemory')
    .argParser(withUsageError(parseId)),
  logLevelOption('info'),
];
