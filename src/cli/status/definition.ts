import { Option } from 'commander';
import { clientOptions } from '../flags.js';
import type { CommandDefinition } from '../parser.js';

export const statusDefinition = (): CommandDefinition => ({
  name: 'status',
  description: 'print the health of the cluster and the status of each replica',
  options: [
    ...clientOptions(),
    new Option('--wide', 'print all columns'),
    new Option('--watch', 'refresh every second until interrupted'),
  ],
  example: 'synod status --watch',
  load: async () => (await import('./command.js')).statusCommand,
});
