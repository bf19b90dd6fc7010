import { Argument } from 'commander';
import { clientOptions, integer, valueOption } from '../flags.js';
import { parseSize } from '../format.js';
import type { CommandGroup } from '../parser.js';

/** The API takes 0 for no limit, but `--keys 0` would read as the opposite. */
const orNone =
  (parse: (text: string) => number) =>
  (text: string): number =>
    text === 'none' ? 0 : parse(text);

export const quotaDefinition = (): CommandGroup => ({
  name: 'quota',
  description: 'limit the keys, the bytes and the write rate of prefixes',
  commands: [
    {
      name: 'set',
      description: 'add or change the quota of a prefix, and wait until its keys are counted',
      arguments: [new Argument('<prefix>')],
      options: [
        ...clientOptions(),
        valueOption('--bytes <size>', 'limit of the current keys and values, or none', orNone(parseSize)),
        valueOption(
          '--headroom <size>',
          'total by which small updates of existing keys may exceed --bytes, or none',
          orNone(parseSize),
        ),
        valueOption('--keys <count>', 'limit of the number of keys, or none', orNone(integer(1))),
        valueOption(
          '--write-rate <size>',
          'limit of the bytes written per second, or none',
          orNone(parseSize),
        ),
      ],
      notes: '\nAn omitted limit stays as it is. With shards, each limit holds in each group by itself.',
      example: 'synod quota set /registry/events/ --bytes 2GiB --keys 500000 --write-rate 5MiB',
      load: async () => (await import('./commands.js')).setCommand,
    },
    {
      name: 'list',
      description: 'list the quotas with their use',
      options: clientOptions(),
      example: 'synod quota list',
      load: async () => (await import('./commands.js')).listCommand,
    },
    {
      name: 'remove',
      description: 'remove the quota of a prefix; its keys stay',
      arguments: [new Argument('<prefix>')],
      options: clientOptions(),
      example: 'synod quota remove /registry/events/',
      load: async () => (await import('./commands.js')).removeCommand,
    },
  ],
});
