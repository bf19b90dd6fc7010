import { Argument, type Option } from 'commander';
import { connectionOptions, integer, logLevelOption, valueOption } from '../flags.js';
import type { CommandDefinition } from '../parser.js';

const usageOptions = (timeoutMs: number): Option[] => [
  ...connectionOptions(timeoutMs),
  logLevelOption('warn'),
  valueOption(
    '--depth <count>',
    'number of path segments below the prefix; by default one, or the kind of a Kubernetes resource',
    integer(1, 255),
  ),
  valueOption('--limit <count>', 'number of lines', integer(1, 1000)).default(20),
];

export const usageDefinitions = (): CommandDefinition[] => [
  {
    name: 'du',
    description: 'print the keys, bytes and bytes of history by prefix, largest first',
    arguments: [new Argument('[prefix]').default('', 'all keys')],
    options: usageOptions(600_000),
    example: 'synod du /registry/pods/',
    load: async () => (await import('./commands.js')).duCommand,
  },
  {
    name: 'top',
    description: 'show the prefixes and clients with the most requests and bytes',
    arguments: [new Argument('[prefix]').default('', 'all keys')],
    options: [
      ...usageOptions(5000),
      valueOption('--count <count>', 'exit after this many samples', integer(1)),
    ],
    example: 'synod top --depth 2',
    load: async () => (await import('./commands.js')).topCommand,
  },
];
