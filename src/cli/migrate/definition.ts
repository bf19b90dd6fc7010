import { Option } from 'commander';
import { connectionOptions, durationOption, fileOption } from '../flags.js';
import type { CommandDefinition } from '../parser.js';

const otherActions = ['fence', 'dryRun', 'changeoverFile'];

const etcdOptions = (side: 'from' | 'to'): Option[] => [
  new Option(
    `--${side} <urls>`,
    'comma-separated client URLs of etcd; required, unless --connections has them',
  ),
  fileOption(`--${side}-ca`, 'CA certificate of etcd'),
  fileOption(`--${side}-cert`, 'TLS client certificate for etcd'),
  fileOption(`--${side}-key`, `private key for --${side}-cert`),
  new Option(`--${side}-user <name>`, 'user of etcd with the role root'),
  fileOption(
    `--${side}-password-file`,
    `file that contains its password; by default it is read from SYNOD_${side.toUpperCase()}_PASSWORD`,
  ),
];

const synodOptions = (): Option[] =>
  connectionOptions(10_000).filter((option) => option.name() !== 'view-service');

export const migrateDefinition = (): CommandDefinition => ({
  name: 'migrate',
  description: 'move the data of a running etcd cluster into an empty Synod cluster',
  options: [
    ...etcdOptions('from'),
    new Option('--follow', 'run a trial: keep a copy of etcd current, and compare it regularly').conflicts([
      ...otherActions,
      'abort',
      'confirm',
    ]),
    durationOption('--proof-interval', 'time between the comparisons of --follow', 900_000),
    new Option('--fence', 'move: stop the writes to etcd by an alarm, and open Synod'),
    new Option('--abort', 'end an unfinished migration, and clear its alarm in etcd').conflicts(otherActions),
    new Option('--confirm', 'confirm that etcd is stopped for good, so that its leases can expire').conflicts(
      [...otherActions, 'abort'],
    ),
    new Option(
      '--accept-loss',
      'go on although etcd has changed under the fence, or something cannot be checked',
    ),
    new Option('--accept-auth-risk', 'fence an etcd before 3.5.36, which then lets any user become root'),
    new Option('--dry-run', 'report size, time and obstacles, and change nothing'),
    fileOption(
      '--changeover-file',
      'change over when this file appears, instead of at a line on standard input',
    ),
    ...synodOptions(),
  ],
  notes: `
A move has three steps: --dry-run, --fence and --confirm. Each can be run again after any failure.

With --fence, the command copies etcd, and then follows its changes while Synod is closed to clients. Press Enter:
it compares the clusters, makes etcd reject all writes, and opens Synod. It runs until you have stopped etcd and
run --confirm.

With --follow, it only reads etcd, never opens Synod, and runs until it is stopped. A later --fence continues
with its copy.`,
  example: 'synod migrate --from http://127.0.0.1:2379 --endpoints 127.0.0.1:7101 --dry-run',
  load: async () => (await import('./command.js')).migrateCommand,
});

export const migrateBackDefinition = (): CommandDefinition => ({
  name: 'migrate-back',
  description: 'freeze Synod, and hand its data over to a restored etcd cluster',
  options: [
    ...etcdOptions('to'),
    fileOption('--snapshot', 'where to save the snapshot from which you restore etcd'),
    new Option('--abort', 'open Synod again; refused after the handover').conflicts('dryRun'),
    new Option('--accept-loss', 'go on although the restored etcd was changed, or a relay cannot be checked'),
    new Option('--dry-run', 'report size, time and what cannot return, and change nothing'),
    ...synodOptions(),
  ],
  notes: `
The command closes Synod to clients, saves a snapshot, and waits until you have restored and started etcd. etcd
rejects writes until the command has compared the clusters and closed Synod for good. It can be run again after
any failure.`,
  example: 'synod migrate-back --to http://127.0.0.1:2379 --endpoints 127.0.0.1:7101 --dry-run',
  load: async () => (await import('./back.js')).migrateBackCommand,
});
