import { Option } from 'commander';
import { settings } from '../../bootstrap/settings.js';
import {
  dataDirOption,
  defaultDirectory,
  defaultReplicaCount,
  fileOption,
  integer,
  logLevelOption,
  parseId,
  portOption,
  replicasOption,
  valueOption,
} from '../flags.js';
import type { CommandDefinition } from '../parser.js';
import { guarantees } from '../serve/definition.js';
import { pingOptions, settingOption } from '../serve/flags.js';

export const devDefinition = (): CommandDefinition => ({
  name: 'dev',
  description: 'run a local cluster, one process per replica',
  options: [
    replicasOption('number of replicas').default(defaultReplicaCount),
    valueOption(
      '--spares <count>',
      'additional replicas that do not vote until they replace a lost voter',
      integer(0, 15),
    ).default(0),
    valueOption(
      '--groups <count>',
      'number of groups of replicas, among which the keys are divided',
      integer(1, 9),
    ).default(1),
    settingOption('engine'),
    settingOption('electionTimeout'),
    portOption('client port of the first replica; the others use consecutive ports'),
    dataDirOption('directory for the data of all replicas').default(defaultDirectory).conflicts('inMemory'),
    settingOption('inMemory'),
    new Option('--tls', 'encrypt and authenticate all connections, with certificates in the data directory'),
    fileOption('--access', 'file of users and their permissions, for all replicas').conflicts([
      'spares',
      'groups',
    ]),
    valueOption(
      '--rebuild <id>',
      'start this replica with a quarantined data directory: keep its votes and fetch the state from peers',
      parseId,
    ).conflicts('inMemory'),
    settingOption('autoCompactionRetention'),
    settingOption('autoCompactionMode'),
    logLevelOption('info'),
    ...pingOptions().map((option) => option.helpGroup(settings.pingInterval.heading)),
  ],
  notes: guarantees(
    'Replicas that exit are restarted. With --in-memory they are not, and Ctrl-C discards all data.',
  ),
  example: 'synod dev --replicas 5 --port 7201 --data-dir data-of-five',
  load: async () => (await import('./command.js')).devCommand,
});
