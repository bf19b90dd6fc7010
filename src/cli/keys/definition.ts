import { Argument, Option } from 'commander';
import { historyOption, parseTarget } from '../archive/definition.js';
import {
  clientOptions,
  emptyPrefixOption,
  fileOption,
  integer,
  parseRevision,
  valueOption,
  withUsageError,
} from '../flags.js';
import type { CommandDefinition, CommandGroup } from '../parser.js';

const commands = () => import('./commands.js');
const leases = () => import('./lease.js');

/** The largest that etcd accepts. */
const ttlLimitSeconds = 9_000_000_000;

/** Parses the hexadecimal id of a lease, as `etcdctl` prints it, to a decimal one. @throws RangeError */
function parseLease(text: string): string {
  if (/^[\da-f]{1,16}$/i.test(text)) return String(BigInt.asIntN(64, BigInt(`0x${text}`)));
  throw new RangeError('Expected a lease id of up to 16 hexadecimal digits');
}

/** With an empty name, the job would run beside the holder of the lock that was meant. @throws RangeError */
function parseLockName(text: string): string {
  if (text !== '') return text;
  throw new RangeError('Expected the name of a lock');
}

const key = new Argument('<key>');
const value = new Argument('<value>', 'the value, or - to read it from standard input');
const prefix = new Argument('[prefix]', 'key prefix').default('', 'all keys');
const leaseId = new Argument('<id>').argParser(withUsageError(parseLease));

export const emptyInputOption = (): Option =>
  new Option('--allow-empty-input', 'accept empty input, which is usually that of a program that has failed');

const ifRevisionOption = (): Option =>
  valueOption(
    '--if-revision <revision>',
    'write only if the key still has this revision, which get --json prints; 0 if it must not exist',
    parseRevision,
  );

export const keyDefinitions = (): CommandDefinition[] => [
  {
    name: 'put',
    description: 'set the value of a key',
    arguments: [key, value],
    options: [
      ...clientOptions(),
      valueOption(
        '--lease <id>',
        'delete the key when this lease ends; 0 for never (default: the key keeps its lease)',
        parseLease,
      ),
      ifRevisionOption(),
      emptyInputOption(),
    ],
    example: 'synod put greeting hello',
    load: async () => (await commands()).putCommand,
  },
  {
    name: 'append',
    description: 'append to the value of a key',
    arguments: [key, value],
    options: [...clientOptions(), emptyInputOption()],
    example: "synod append greeting ', world'",
    load: async () => (await commands()).appendCommand,
  },
  {
    name: 'puthash',
    description:
      'set a key to the 32-bit FNV-1a hash of its previous and new values; print the previous value',
    arguments: [key, value],
    options: [...clientOptions(), emptyInputOption()],
    example: 'synod puthash chain link',
    load: async () => (await commands()).putHashCommand,
  },
  {
    name: 'get',
    description: 'print the present or an earlier value of a key',
    arguments: [key],
    options: [
      ...clientOptions(),
      new Option('--raw', 'omit the newline after the value'),
      valueOption(
        '--rev, --at <time|revision>',
        'read the value at a revision, or a time such as 14:05 or "10m ago"',
        parseTarget,
      ),
      new Option(
        '--archive <directory>',
        'for --at: backup directory with the archive, for a compacted revision, or a time without a trail',
      ),
      historyOption(),
    ],
    example: 'synod get greeting',
    load: async () => (await import('./get.js')).getCommand,
  },
  {
    name: 'edit',
    description: 'change the value of a key in your editor',
    arguments: [key],
    options: [
      ...clientOptions(),
      fileOption('--draft', 'continue with a draft that could not be saved; needs --if-revision'),
      ifRevisionOption(),
    ],
    notes: `
The editor is $VISUAL, $EDITOR or vi. The value is written when it exits, unless
the key has changed meanwhile. After a failure, your draft stays in a file.`,
    example: 'synod edit config/app.yaml',
    load: async () => (await import('./edit/command.js')).editCommand,
  },
];

export const rangeDefinitions = (): CommandDefinition[] => [
  {
    name: 'del',
    description: 'delete a key; print the number of deleted keys',
    arguments: [key],
    options: [
      ...clientOptions(),
      new Option('--prefix', 'delete all keys with this prefix'),
      emptyPrefixOption(),
    ],
    example: 'synod del session/ --prefix',
    load: async () => (await commands()).deleteCommand,
  },
  {
    name: 'list',
    description: 'list the keys with a prefix',
    arguments: [prefix],
    options: [...clientOptions(), new Option('--values', 'also print the values, separated by a tab')],
    example: 'synod list user/ --values',
    load: async () => (await import('./list.js')).listCommand,
  },
  {
    name: 'watch',
    description: 'print changes to a key until interrupted',
    arguments: [key],
    options: [
      ...clientOptions(),
      new Option('--prefix', 'watch all keys with this prefix'),
      valueOption('--from-revision <revision>', 'revision to start watching from', integer(1)),
    ],
    example: 'synod watch config/ --prefix',
    load: async () => (await commands()).watchCommand,
  },
  {
    name: 'txn',
    description: 'run a transaction from a JSON file; print its results',
    arguments: [new Argument('<file>', 'the file, or - for standard input')],
    options: clientOptions(),
    notes: `
Input:
  {"if": [{"key": "a", "exists": false}], "then": [{"put": "a", "value": "1"}], "else": [{"get": "a"}]}`,
    example: 'synod txn transaction.json',
    load: async () => (await import('./transaction.js')).transactionCommand,
  },
];

export const copyDefinitions = (): CommandDefinition[] => [
  {
    name: 'export',
    description: 'print the keys with a prefix and their values, one JSON object per line',
    arguments: [new Argument('[prefix]', 'key prefix; by default all keys')],
    options: [...clientOptions(), emptyPrefixOption()],
    example: 'synod export user/',
    load: async () => (await import('./export.js')).exportCommand,
  },
  {
    name: 'import',
    description: 'load an export of Synod, etcd or Consul; print the number of entries',
    arguments: [new Argument('<file>', 'the file, or - for standard input')],
    options: [
      ...clientOptions(),
      new Option(
        '--leased-keys <action>',
        'what to do with keys that have a lease in the file or in the cluster; by default they are refused',
      ).choices(['skip', 'permanent']),
      new Option('--drop-consul-flags', 'also load keys of Consul that have flags, which Synod cannot store'),
      emptyInputOption(),
    ],
    notes: `
Input:
  The output of one of these commands, unchanged:
    synod export PREFIX
    etcdctl get PREFIX --prefix -w json
    consul kv export PREFIX`,
    example: 'synod import entries.jsonl',
    load: async () => (await import('./import.js')).importCommand,
  },
];

export function lockDefinitions(): CommandDefinition[] {
  const name = new Argument('<name>').argParser(withUsageError(parseLockName));
  const program = new Argument('<program...>');
  const options = [
    ...clientOptions(),
    valueOption(
      '--ttl <seconds>',
      'seconds until the lock is released if this process dies',
      integer(1, 86_400),
    ).default(10),
  ];
  const notes = `
The lock is held until the program and the processes that it starts have ended, except daemons (setsid). The command
forwards signals to them, and exits with the program's exit code. SYNOD_FENCE in their environment increases with each holder.
If the lock cannot be renewed, they get SIGTERM and then SIGKILL before it expires, and the exit code is 2.`;
  return [
    {
      name: 'lock',
      description: 'acquire a lock and run a program while holding it',
      arguments: [name, program],
      options,
      notes,
      example: 'synod lock backup -- make backup',
      load: async () => (await import('./lock.js')).lockCommand,
    },
    {
      name: 'elect',
      description: 'campaign in an election with a value, and run a program as the leader',
      arguments: [name, new Argument('<value>'), program],
      options,
      notes,
      example: 'synod elect scheduler host-7 -- ./scheduler',
      load: async () => (await import('./lock.js')).electCommand,
    },
  ];
}

export const leaseDefinition = (): CommandGroup => ({
  name: 'lease',
  description: 'manage leases, which delete their keys when they expire',
  commands: [
    {
      name: 'grant',
      description: 'create a lease; print its id',
      arguments: [
        new Argument('<seconds>', 'time to live').argParser(withUsageError(integer(1, ttlLimitSeconds))),
      ],
      options: clientOptions(),
      example: 'synod lease grant 60',
      load: async () => (await leases()).grantCommand,
    },
    {
      name: 'keep-alive',
      description: 'renew a lease until interrupted',
      arguments: [leaseId],
      options: [...clientOptions(), new Option('--once', 'renew the lease once and exit')],
      example: 'synod lease keep-alive 694d81417acd4754',
      load: async () => (await leases()).keepAliveCommand,
    },
    {
      name: 'revoke',
      description: 'revoke a lease and delete its keys',
      arguments: [leaseId],
      options: clientOptions(),
      example: 'synod lease revoke 694d81417acd4754',
      load: async () => (await leases()).revokeCommand,
    },
    {
      name: 'show',
      description: 'print the remaining time to live and the keys of a lease',
      arguments: [leaseId],
      options: clientOptions(),
      example: 'synod lease show 694d81417acd4754',
      load: async () => (await leases()).showCommand,
    },
    {
      name: 'list',
      description: 'list the ids of all leases',
      options: clientOptions(),
      example: 'synod lease list',
      load: async () => (await leases()).listLeasesCommand,
    },
  ],
});
