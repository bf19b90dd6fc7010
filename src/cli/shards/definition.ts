import { Argument, Option } from 'commander';
import {
  clientOptions,
  emptyPrefixOption,
  integer,
  parseEndpoint,
  valueOption,
  withUsageError,
} from '../flags.js';
import type { CommandDefinition, CommandGroup } from '../parser.js';

const groupArgument = (name = '<group>'): Argument =>
  new Argument(name).argParser(withUsageError(integer(1, 1024)));

const waitOptions = (): Option[] => [
  ...clientOptions(),
  new Option('--no-wait', 'return before the keys have moved'),
];

export const groupDefinition = (): CommandGroup => ({
  name: 'group',
  description: 'list, add, drain or remove groups of replicas, among which the keys are divided',
  commands: [
    {
      name: 'list',
      description: 'list the groups with their shards and endpoints',
      options: clientOptions(),
      example: 'synod group list',
      load: async () => (await import('./groups.js')).listCommand,
    },
    {
      name: 'add',
      description: 'make an empty cluster a group with its share of the shards, or add a restored group',
      arguments: [
        new Argument('<endpoint>', 'client address of one of its replicas').argParser(
          withUsageError(parseEndpoint),
        ),
      ],
      options: [
        ...waitOptions(),
        valueOption(
          '--as <group>',
          'let a salvaged or restored cluster take the place of this lost group',
          integer(1, 1024),
        ),
        new Option(
          '--accept-unknown-origin',
          'with --as: accept a cluster that is empty, or restored from a file of an earlier release',
        ),
      ],
      notes: '\nFrom the first group on, revisions have gaps. See docs/shards/shards.md for all limits.',
      example: 'synod group add 10.0.0.4:7101',
      load: async () => (await import('./groups.js')).addCommand,
    },
    {
      name: 'drain',
      description: 'move all shards of a group to the others',
      arguments: [groupArgument()],
      options: waitOptions(),
      example: 'synod group drain 2',
      load: async () => (await import('./groups.js')).drainCommand,
    },
    {
      name: 'remove',
      description: 'remove a drained group from the cluster',
      arguments: [groupArgument()],
      options: clientOptions(),
      example: 'synod group remove 2',
      load: async () => (await import('./groups.js')).removeCommand,
    },
  ],
});

const changeDefinitions = (): CommandDefinition[] => [
  {
    name: 'allow',
    description: 'let the keys with a prefix leave group 1, in units that always stay together',
    arguments: [new Argument('<prefix>')],
    options: [
      ...clientOptions(),
      valueOption(
        '--depth <count>',
        'each path of this many segments below the prefix is a unit',
        integer(1, 255),
      ).conflicts('eachKey'),
      new Option(
        '--each-key',
        'each key is a unit, so revisions no longer order the writes to different keys',
      ),
      emptyPrefixOption(),
    ],
    notes:
      '\nTransactions and deletions over several units are rejected from then on. `synod shard gather` ends a rule.',
    example: 'synod shard allow /tenants/ --depth 1',
    load: async () => (await import('./shards.js')).allowCommand,
  },
  {
    name: 'split',
    description: 'begin a new shard at each key, and spread the shards evenly',
    arguments: [new Argument('<key...>')],
    options: waitOptions(),
    example: 'synod shard split /tenants/h /tenants/p',
    load: async () => (await import('./shards.js')).splitCommand,
  },
  {
    name: 'move',
    description: 'move the keys with a prefix to a group, and pin them there',
    arguments: [new Argument('<prefix>'), groupArgument('[group]')],
    options: [
      ...waitOptions(),
      new Option('--unpin', 'let the shards be spread again').conflicts('cancel'),
      new Option('--cancel', 'keep the shards that have not moved yet where they are'),
      emptyPrefixOption(),
    ],
    example: 'synod shard move /tenants/acme/ 3',
    load: async () => (await import('./shards.js')).moveCommand,
  },
  {
    name: 'gather',
    description: 'move the keys of a rule back to group 1, and end the rule',
    arguments: [new Argument('<prefix>')],
    options: [...clientOptions(), emptyPrefixOption()],
    example: 'synod shard gather /tenants/',
    load: async () => (await import('./shards.js')).gatherCommand,
  },
];

export const shardDefinition = (): CommandGroup => ({
  name: 'shard',
  description: 'list, split or move the ranges of keys that groups serve',
  commands: [
    {
      name: 'list',
      description: 'list the shards with their groups, loads and moves',
      options: [
        ...clientOptions(),
        valueOption('--map-version <number>', 'list an earlier version of the map', integer(0)),
      ],
      example: 'synod shard list',
      load: async () => (await import('./shards.js')).listCommand,
    },
    {
      name: 'rules',
      description: 'list the rules that define units',
      options: clientOptions(),
      example: 'synod shard rules',
      load: async () => (await import('./shards.js')).rulesCommand,
    },
    {
      name: 'where',
      description: 'print the group of a key',
      arguments: [new Argument('<key>')],
      options: clientOptions(),
      example: 'synod shard where /tenants/acme/plan',
      load: async () => (await import('./shards.js')).whereCommand,
    },
    {
      name: 'balance',
      description: 'turn the balancer on or off, or print what it would do next',
      arguments: [new Argument('<action>').choices(['on', 'off', 'plan'])],
      options: clientOptions(),
      example: 'synod shard balance plan',
      load: async () => (await import('./balance.js')).balanceCommand,
    },
    ...changeDefinitions(),
  ],
});
