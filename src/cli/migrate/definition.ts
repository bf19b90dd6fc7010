import { Option } from 'commander';
import { connectionOptions, fileOption } from '../flags.js';
import type { CommandDefinition } from '../parser.js';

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
    new Option('--dry-run', 'report size, time and obstacles, and change nothing'),
    fileOption(
      '--changeover-file',
      'change over when this file appears, instead of at a line on standard input',
    ),
    ...connectionOptions(10_000).filter((option) => option.name() !== 'view-service'),
  ],
  notes: `
The command copies etcd, and then follows its changes while Synod is closed to clients. Cut the clients off from
etcd, and press Enter: it compares the clusters, and opens Synod. It never writes to etcd, and can be run again.`,
  example: 'synod migrate --from http://127.0.0.1:2379 --endpoints 127.0.0.1:7101 --dry-run',
  load: async () => (await import('./command.js')).migrateCommand,
});
