import { Option } from 'commander';
import { connectionOptions, fileOption } from '../flags.js';
import type { CommandDefinition } from '../parser.js';

const otherActions = ['fence', 'dryRun', 'changeoverFile'];

export const migrateDefinition = (): CommandDefinition => ({
  name: 'migrate',
  description: 'move the data of a running etcd cluster into an empty Synod cluster',
  options: [
    new Option('--from <urls>', 'comma-separated client URLs of etcd').makeOptionMandatory(),
    fileOption('--from-ca', 'CA certificate of etcd'),
    fileOption('--from-cert', 'TLS client certificate for etcd'),
    fileOption('--from-key', 'private key for --from-cert'),
    new Option('--from-user <name>', 'user of etcd with the role root'),
    fileOption(
      '--from-password-file',
      'file that contains its password; by default it is read from SYNOD_FROM_PASSWORD',
    ),
    new Option('--fence', 'stop the writes to etcd by an alarm, and hold its leases until --confirm'),
    new Option('--abort', 'discard an unfinished migration, and clear its alarm in etcd').conflicts(
      otherActions,
    ),
    new Option('--confirm', 'confirm that etcd is stopped for good, so that its leases can expire').conflicts(
      [...otherActions, 'abort'],
    ),
    new Option('--dry-run', 'report size, time and obstacles, and change nothing'),
    fileOption(
      '--changeover-file',
      'change over when this file appears, instead of at a line on standard input',
    ),
    ...connectionOptions(10_000).filter((option) => option.name() !== 'view-service'),
  ],
  notes: `
The command copies etcd, and then follows its changes while Synod is closed to clients. Press Enter: it compares
the clusters, and opens Synod. It can be run again after any failure.

With --fence, etcd rejects all writes from then on, and the command runs until you have stopped etcd and run
--confirm. Without it, the command only reads etcd: you must cut off all clients first, or their writes are lost.`,
  example: 'synod migrate --from http://127.0.0.1:2379 --endpoints 127.0.0.1:7101 --dry-run',
  load: async () => (await import('./command.js')).migrateCommand,
});
