import { Argument, Option } from 'commander';
import { dataDirOption, integer, parseRevision, valueOption } from '../flags.js';
import type { CommandDefinition, CommandGroup } from '../parser.js';

export const etcdDefinition = (): CommandDefinition => ({
  name: 'etcd',
  description: "run one replica from etcd's flags, variables or configuration file",
  arguments: [new Argument('[flags...]')],
  options: [],
  notes: `
It takes the flags of etcd 3.4 to 3.7, their ETCD_* variables, or --config-file. Each setting is applied, replaced
with a warning in the log, or rejected with an alternative. A link named etcd to this program runs this command.`,
  example: 'synod etcd --name one --data-dir one.synod --listen-client-urls http://127.0.0.1:2379',
  load: async () => (await import('./command.js')).etcdCommand,
});

const restoreDefinition = (): CommandDefinition => ({
  name: 'restore',
  description: 'create the data directory of one member for `synod etcd`',
  arguments: [new Argument('<file>')],
  options: [
    new Option('--name <name>', 'name of the member').default('default'),
    new Option('--data-dir <directory>', 'directory to create').default(undefined, 'NAME.etcd'),
    new Option('--initial-cluster <list>', 'all members, as NAME=URL,…').default(
      'default=http://localhost:2380',
    ),
    new Option('--initial-cluster-token <token>', 'part of the cluster id').default('etcd-cluster'),
    new Option('--initial-advertise-peer-urls <urls>', 'peer URLs of the member').default(
      'http://localhost:2380',
    ),
    new Option('--skip-hash-check', 'accept a file without a hash, such as member/snap/db'),
    valueOption('--bump-revision <count>', 'add this to the revision', integer(0)).default(0),
    new Option('--mark-compacted', 'compact the history; required with --bump-revision'),
    new Option('--ignore-archive', 'restore the file although the archive beside it has later writes'),
    new Option('--wal-dir <directory>', 'ignored: the log is in the data directory'),
    new Option('--initial-memory-map-size <bytes>', 'ignored'),
  ],
  example: 'synod etcdutl snapshot restore backup.db --data-dir restored',
  load: async () => (await import('./etcdutl.js')).restoreCommand,
});

const statusDefinition = (): CommandDefinition => ({
  name: 'status',
  description: "verify a snapshot in etcd's format, and print its hash, revision, keys and size",
  arguments: [new Argument('<file>')],
  options: [],
  example: 'synod etcdutl snapshot status backup.db --write-out table',
  load: async () => (await import('./etcdutl.js')).statusCommand,
});

const versionDefinition = (): CommandDefinition => ({
  name: 'version',
  description: 'print the version of the etcd API, and that of Synod',
  options: [],
  example: 'synod etcdutl version',
  load: async () => (await import('./etcdutl.js')).versionCommand,
});

const hashkvDefinition = (): CommandDefinition => ({
  name: 'hashkv',
  description: "print the hash of the keys of a stopped member, or of a file in etcd's format",
  arguments: [new Argument('<file>')],
  options: [valueOption('--rev <revision>', 'revision to hash; 0 is the latest', parseRevision).default(0)],
  notes: `
For a data directory, or the path member/snap/db in it, the hash is what \`etcdctl endpoint hashkv\` gets from Synod.
For a file in etcd's format, it is what etcd computes. The two kinds of hash cannot be compared.`,
  example: 'synod etcdutl hashkv one.synod --rev 1200',
  load: async () => (await import('./offline.js')).hashkvCommand,
});

const defragDefinition = (): CommandDefinition => ({
  name: 'defrag',
  description: 'return the unused space of a stopped member to the file system',
  options: [dataDirOption('data directory of the member; required')],
  notes: `
It needs space for a second copy of the data. If it fails or is killed, the member starts as before.`,
  example: 'synod etcdutl defrag --data-dir one.synod',
  load: async () => (await import('./offline.js')).defragCommand,
});

export const etcdutlDefinition = (): CommandGroup => ({
  name: 'etcdutl',
  description: "work on snapshots and stopped members, with the flags of etcd's etcdutl",
  options: [
    new Option('-w, --write-out <format>', 'output format')
      .default('simple')
      .choices(['simple', 'json', 'table', 'fields']),
    new Option(
      '--timeout <duration>',
      'how long hashkv and defrag wait for a directory in use; 0 is unlimited',
    ).default(undefined, '10s'),
  ],
  commands: [
    {
      name: 'snapshot',
      description: 'restore or inspect a snapshot',
      commands: [restoreDefinition(), statusDefinition()],
    },
    versionDefinition(),
    hashkvDefinition(),
    defragDefinition(),
  ],
});

/** Adapts the command lines that are written for Go's parsers. All others stay as they are. */
export function withGoSyntax(commandLine: readonly string[]): readonly string[] {
  const [command, ...rest] = commandLine;
  if (command === 'etcd')
    return rest.some((word) => /^--?h(elp)?$/.test(word)) ? [command, '--help'] : [command, '--', ...rest];
  if (command !== 'etcdutl') return commandLine;
  const words = rest.flatMap((word) => {
    const [, flag, value] = /^(--skip-hash-check|--mark-compacted)=(true|false)$/.exec(word) ?? [];
    return value === 'false' ? [] : (flag ?? word.replace(/^-w=/, '--write-out='));
  });
  return [command, ...withCommandsFirst(words)];
}

/** etcdutl also accepts the flags of a command before its name, as in `etcdutl --data-dir new snapshot restore file`. */
function withCommandsFirst(words: readonly string[]): string[] {
  const takesValue = (word = ''): boolean =>
    /^(-w|--(?!(help|skip-hash-check|mark-compacted)$)[^=]+)$/.test(word);
  const [names, flags, rest]: [string[], string[], string[]] = [[], [], [...words]];
  for (let word = rest[0]; word !== undefined && word !== '--'; word = rest[0])
    (word.startsWith('-') ? flags : names).push(...rest.splice(0, takesValue(word) ? 2 : 1));
  return [...names, ...flags, ...rest];
}
