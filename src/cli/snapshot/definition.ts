import { Argument, Option } from 'commander';
import type { EngineName } from '../../replica/engine/engine.js';
import { defaultEngine } from '../../bootstrap/defaults.js';
import { historyOption, parseRevision } from '../archive/definition.js';
import { parseMoment } from '../archive/time.js';
import {
  connectionOptions,
  dataDirOption,
  forceOption,
  integer,
  jsonOption,
  parseId,
  parsePeers,
  portOption,
  repeated,
  replicasOption,
  valueOption,
  votingEngines,
  withUsageError,
} from '../flags.js';
import type { CommandGroup } from '../parser.js';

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

function parseRestoreId(text: string): string {
  if (/^(new|\d{1,16}-[\da-f]{16})$/.test(text)) return text;
  throw new RangeError('It must be the id that the restore of the first member has printed, or new.');
}

/** Flags that restore a single replica; the others restore a whole cluster for `dev`. */
const singleReplica = ['id', 'peers'];

export const snapshotDefinition = (): CommandGroup => ({
  name: 'snapshot',
  description: 'save or restore a snapshot of the cluster',
  commands: [
    {
      name: 'save',
      description: 'save a snapshot of a running cluster or a stopped replica to a file',
      arguments: [new Argument('<file>')],
      options: [
        ...connectionOptions(60_000),
        dataDirOption('read the data directory of a stopped replica, instead of --endpoints').conflicts(
          'viewService',
        ),
        new Option('--format <format>', 'file format; both Synod and etcd restore the format etcd')
          .default('synod')
          .choices(['synod', 'etcd']),
        forceOption(),
      ],
      notes: '\nWithout --timeout, a transfer continues for as long as data arrives.',
      example: 'synod snapshot save backup.synod',
      load: async () => (await import('./commands.js')).saveCommand,
    },
    {
      name: 'restore',
      description: 'create the data directories of a new cluster from a snapshot of Synod or etcd',
      arguments: [new Argument('<file>', 'a snapshot, or a backup directory with an archive')],
      options: [
        dataDirOption('directory to create; if it exists, it must be empty').makeOptionMandatory(),
        valueOption('--id <id>', 'single replica: its id', parseId),
        valueOption(
          '--peers <list>',
          'single replica: peer addresses of the new cluster, 1=HOST:PORT,2=HOST:PORT,…',
          parsePeers,
        ),
        replicasOption('cluster for synod dev: number of replicas').conflicts(singleReplica),
        portOption('cluster for synod dev: client port of the first replica').conflicts(singleReplica),
        new Option('--engine <engine>', 'replication engine')
          .default(defaultEngine)
          .choices(votingEngines)
          .argParser(withUsageError(parseEngine)),
        valueOption(
          '--bump-revision <count>',
          'add this to the revision, instead of taking the first one from the clock; 0 also keeps the history',
          integer(0),
        ),
        valueOption(
          '--at <time>',
          'for a backup directory: latest, or a time such as "2026-12-30 14:05" or "10m ago"',
          parseMoment,
        ).conflicts('newer'),
        valueOption(
          '--at-revision <revision>',
          'for a backup directory: a revision',
          parseRevision,
        ).conflicts(['at', 'newer']),
        new Option(
          '--ignore-archive',
          'for a file: restore it although the archive beside it has later writes',
        ).conflicts(['at', 'atRevision']),
        historyOption(),
        new Option('--users <end>', 'if the archive has a gap in the users: take those of this end').choices([
          'earlier',
          'later',
        ]),
        valueOption(
          '--restore-id <id>',
          'for a backup directory: the id that the first member has printed, or new',
          parseRestoreId,
        ),
        new Option(
          '--format <format>',
          'for a backup directory: etcd writes the file snapshot.db in place of a data directory',
        )
          .default('synod')
          .choices(['synod', 'etcd']),
        valueOption(
          '--group <group>',
          'shards: restore only the keys of this group; group 1 also gets the map and its rules',
          integer(1, 1024),
        ),
        new Option(
          '--newer <file>',
          'shards: take keys from this salvaged file of a group if they are newer there; can be repeated',
        ).argParser(repeated(String)),
        new Option('--without-users-and-leases', 'accept the snapshot of a trial, which has neither'),
        jsonOption(),
      ],
      example: 'synod snapshot restore backup.synod --data-dir restored --replicas 3',
      load: async () => (await import('./restore.js')).restoreCommand,
    },
  ],
});
