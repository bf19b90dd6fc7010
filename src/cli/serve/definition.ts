import type { Command } from 'commander';
import { givenFlags } from '../engine-flags.js';
import type { CommandDefinition } from '../parser.js';
import type { Terminal } from '../terminal.js';
import { serveOptions, viewdOptions, type ServeFlags } from './flags.js';

/** @param restarts the guarantee that is specific to the command */
export const guarantees = (restarts: string): string => `
Guarantees:
  A write is acknowledged after a majority of the replicas has synced it to disk. It then survives kill -9 and power
  loss on any number of replicas, and the loss of a minority of the data directories. It does not survive the loss of
  a majority of the data directories, or disks that report a sync before the data is durable.
  ${restarts}
  With --engine primary-backup, a write is acknowledged after the primary and the backup have stored it in memory. It
  survives the failure of either one, but not of both, or of a primary that has no backup. There is no failover while
  the view service is down.`;

const accessFormat = `
The file of --access is JSON. A client is named by its certificate, or by a token whose SHA-256 hash the file has:
  {"users": {"admin": {"roles": ["root"]}, "shop": {"roles": ["shop"], "tokenHashes": ["HEX"]}},
   "roles": {"shop": {"read": ["shop/"], "write": ["shop/"]}}}`;

export const serveDefinition = (): CommandDefinition => ({
  name: 'serve',
  description: 'run one replica',
  options: serveOptions(),
  notes: `${accessFormat}\n${guarantees(
    'A replica that lost its data directory, or ran with --in-memory, must never restart with the same id.',
  )}`,
  example: 'synod serve --id 1 --peers 1=127.0.0.1:7201,2=127.0.0.1:7202,3=127.0.0.1:7203',
  load: async () => {
    const { serveCommand } = await import('./command.js');
    return async ({ config }: ServeFlags, terminal: Terminal, commandLine: Command) => {
      const command =
        config === undefined
          ? commandLine
          : await (await import('../config/file.js')).withConfigFile(commandLine, config);
      return serveCommand(command.opts<ServeFlags>(), givenFlags(command), terminal);
    };
  },
});

export const viewdDefinition = (): CommandDefinition => ({
  name: 'viewd',
  description: 'run the view service of a primary-backup cluster',
  options: viewdOptions(),
  example: 'synod viewd --listen 127.0.0.1:7200',
  load: async () => (await import('./viewd.js')).viewdCommand,
});
