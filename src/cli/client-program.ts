import { Command, Option } from 'commander';
import { version } from '../server/defaults.js';
import type { ExitCode } from './errors.js';
import { clientOptions } from './flags.js';
import type { ClientFlags, GetFlags, PutFlags } from './client.js';
import {
  changeOptions,
  parseMember,
  policyOptions,
  replaceOptions,
  salvageOptions,
  type ChangeFlags,
  type PolicyFlags,
  type ReplaceFlags,
  type SalvageFlags,
} from './member/definition.js';
import type { KeysFlags, ListFlags, WatchFlags } from './keys/commands.js';
import {
  deleteOptions,
  keepAliveOptions,
  leaseOption,
  listOptions,
  lockOptions,
  parseLease,
  parseTtl,
  watchOptions,
} from './keys/definition.js';
import type { KeepAliveFlags } from './keys/lease.js';
import type { LockFlags } from './keys/lock.js';
import type { Terminal } from './terminal.js';
import type { StatusFlags } from './status/command.js';
import { statusOptions } from './status/definition.js';

/** Imported on demand. */
const commands = {
  keyValue: () => import('./client.js'),
  lease: () => import('./keys/lease.js'),
  lock: () => import('./keys/lock.js'),
  member: () => import('./member/commands.js'),
  policy: () => import('./member/policy.js'),
  salvage: () => import('./member/salvage.js'),
  status: () => import('./status/command.js'),
  store: () => import('./keys/commands.js'),
} as const;

export type SetExitCode = (exitCode: ExitCode) => void;

/** A command line parser without commands. */
export function newProgram(terminal: Terminal): Command {
  return (
    new Command('synod')
      .description('a replicated key/value store: servers, client and test tools')
      .version(version)
      // Errors are thrown, and printed by run().
      .exitOverride()
      .configureOutput({
        writeOut: (text) => terminal.out(text),
        writeErr: (text) => terminal.note(text.trimEnd()),
        outputError: () => undefined,
      })
  );
}

/** Adds the commands that use a running cluster. `synod shell` has the same. */
export function addClientCommands(program: Command, terminal: Terminal, setExitCode: SetExitCode): void {
  addClients(program, terminal, setExitCode);
  addStore(program, terminal, setExitCode);
  addLocks(program, terminal, setExitCode);
  addLeases(program, terminal, setExitCode);
  addMembers(program, terminal, setExitCode);
}

interface CommandHelp {
  readonly description: string;
  readonly options: readonly Option[];
  readonly example: string;
  /** Text between the options and the example. */
  readonly notes?: string;
}

export function addCommand(
  parent: Command,
  name: string,
  { description, options, example, notes }: CommandHelp,
) {
  const command = parent.command(name).description(description);
  for (const option of options) command.addOption(option);
  if (notes !== undefined) command.addHelpText('after', notes);
  return command.addHelpText('after', `\nExample:\n  $ ${example}\n`);
}

function addClients(program: Command, terminal: Terminal, setExitCode: SetExitCode): void {
  const valueHelp = 'the value, or - to read it from standard input';
  addCommand(program, 'put', {
    description: 'set the value of a key',
    options: [...clientOptions(), leaseOption()],
    example: 'synod put greeting hello',
  })
    .argument('<key>')
    .argument('<value>', valueHelp)
    .action(async (key: string, value: string, flags: PutFlags) => {
      setExitCode(await (await commands.keyValue()).writeCommand('put', key, value, flags, terminal));
    });
  addCommand(program, 'append', {
    description: 'append to the value of a key',
    options: clientOptions(),
    example: "synod append greeting ', world'",
  })
    .argument('<key>')
    .argument('<value>', valueHelp)
    .action(async (key: string, value: string, flags: ClientFlags) => {
      setExitCode(await (await commands.keyValue()).writeCommand('append', key, value, flags, terminal));
    });
  addCommand(program, 'puthash', {
    description:
      'set a key to the 32-bit FNV-1a hash of its previous and the new value; print the previous value',
    options: clientOptions(),
    example: 'synod puthash chain link',
  })
    .argument('<key>')
    .argument('<value>', valueHelp)
    .action(async (key: string, value: string, flags: ClientFlags) => {
      setExitCode(await (await commands.keyValue()).putHashCommand(key, value, flags, terminal));
    });
  addCommand(program, 'get', {
    description: 'print the value of a key',
    options: [...clientOptions(), new Option('--raw', 'omit the newline after the value')],
    example: 'synod get greeting',
  })
    .argument('<key>')
    .action(async (key: string, flags: GetFlags) => {
      setExitCode(await (await commands.keyValue()).getCommand(key, flags, terminal));
    });
  addCommand(program, 'status', {
    description: 'print whether the store serves, and the status of every replica',
    options: statusOptions(),
    example: 'synod status --watch',
  }).action(async (flags: StatusFlags) => {
    setExitCode(await (await commands.status()).statusCommand(flags, terminal));
  });
}

function addStore(program: Command, terminal: Terminal, setExitCode: SetExitCode): void {
  addCommand(program, 'del', {
    description: 'delete a key; print the number of deleted keys',
    options: deleteOptions(),
    example: 'synod del session/ --prefix',
  })
    .argument('<key>')
    .action(async (key: string, flags: KeysFlags) => {
      setExitCode(await (await commands.store()).deleteCommand(key, flags, terminal));
    });
  addCommand(program, 'list', {
    description: 'print the keys that begin with a prefix',
    options: listOptions(),
    example: 'synod list user/ --values',
  })
    .argument('[prefix]', 'default: all keys', '')
    .action(async (prefix: string, flags: ListFlags) => {
      setExitCode(await (await commands.store()).listCommand(prefix, flags, terminal));
    });
  addCommand(program, 'watch', {
    description: 'print the changes of a key until Ctrl-C',
    options: watchOptions(),
    example: 'synod watch config/ --prefix',
  })
    .argument('<key>')
    .action(async (key: string, flags: WatchFlags) => {
      setExitCode(await (await commands.store()).watchCommand(key, flags, terminal));
    });
  addCommand(program, 'txn', {
    description: 'run the transaction in a file, a JSON object; print its results',
    options: clientOptions(),
    notes: `
Input:
  {"if": [{"key": "a", "exists": false}], "then": [{"put": "a", "value": "1"}], "else": [{"get": "a"}]}`,
    example: 'synod txn transaction.json',
  })
    .argument('<file>', 'the file, or - for standard input')
    .action(async (file: string, flags: ClientFlags) => {
      setExitCode(await (await commands.store()).transactionCommand(file, flags, terminal));
    });
  addCommand(program, 'export', {
    description: 'print all entries whose keys begin with a prefix, one JSON object a line',
    options: clientOptions(),
    example: 'synod export user/',
  })
    .argument('[prefix]', 'default: all keys', '')
    .action(async (prefix: string, flags: ClientFlags) => {
      setExitCode(await (await commands.store()).exportCommand(prefix, flags, terminal));
    });
  addCommand(program, 'import', {
    description: 'put the entries of a file that export has written; print their number',
    options: clientOptions(),
    example: 'synod import entries.jsonl',
  })
    .argument('<file>')
    .action(async (file: string, flags: ClientFlags) => {
      setExitCode(await (await commands.store()).importCommand(file, flags, terminal));
    });
}

const lockNotes = `
The exit code is that of the program, which also gets SIGTERM and SIGINT. SYNOD_FENCE in its environment is a number that rises with each
holder. If the lock is lost, the program gets SIGTERM, and the exit code is 2.`;

function addLocks(program: Command, terminal: Terminal, setExitCode: SetExitCode): void {
  addCommand(program, 'lock', {
    description: 'wait for a lock, and run a program while it is held',
    options: lockOptions(),
    notes: lockNotes,
    example: 'synod lock backup -- make backup',
  })
    .argument('<name>')
    .argument('<program...>')
    .action(async (name: string, commandLine: string[], flags: LockFlags) => {
      setExitCode(await (await commands.lock()).lockCommand(name, '', commandLine, flags, terminal));
    });
  addCommand(program, 'elect', {
    description: 'wait to lead, and run a program as the leader; others see the value',
    options: lockOptions(),
    notes: lockNotes,
    example: 'synod elect scheduler host-7 -- ./scheduler',
  })
    .argument('<name>')
    .argument('<value>')
    .argument('<program...>')
    .action(async (name: string, value: string, commandLine: string[], flags: LockFlags) => {
      setExitCode(await (await commands.lock()).lockCommand(name, value, commandLine, flags, terminal));
    });
}

function addLeases(program: Command, terminal: Terminal, setExitCode: SetExitCode): void {
  const lease = program
    .command('lease')
    .description('grant, renew, show and revoke leases, whose end deletes their keys');
  addCommand(lease, 'grant', {
    description: 'create a lease; print its id',
    options: clientOptions(),
    example: 'synod lease grant 60',
  })
    .argument('<seconds>', 'time to live', parseTtl)
    .action(async (ttlSeconds: number, flags: ClientFlags) => {
      setExitCode(await (await commands.lease()).grantCommand(ttlSeconds, flags, terminal));
    });
  addCommand(lease, 'keep-alive', {
    description: 'renew a lease until Ctrl-C',
    options: keepAliveOptions(),
    example: 'synod lease keep-alive 694d81417acd4754',
  })
    .argument('<id>', '', parseLease)
    .action(async (id: string, flags: KeepAliveFlags) => {
      setExitCode(await (await commands.lease()).keepAliveCommand(id, flags, terminal));
    });
  addCommand(lease, 'revoke', {
    description: 'end a lease, which deletes its keys',
    options: clientOptions(),
    example: 'synod lease revoke 694d81417acd4754',
  })
    .argument('<id>', '', parseLease)
    .action(async (id: string, flags: ClientFlags) => {
      setExitCode(await (await commands.lease()).revokeCommand(id, flags, terminal));
    });
  addCommand(lease, 'show', {
    description: 'print the remaining time of a lease, and its keys',
    options: clientOptions(),
    example: 'synod lease show 694d81417acd4754',
  })
    .argument('<id>', '', parseLease)
    .action(async (id: string, flags: ClientFlags) => {
      setExitCode(await (await commands.lease()).showCommand(id, flags, terminal));
    });
  addCommand(lease, 'list', {
    description: 'print the ids of all leases',
    options: clientOptions(),
    example: 'synod lease list',
  }).action(async (flags: ClientFlags) => {
    setExitCode(await (await commands.lease()).listLeasesCommand(flags, terminal));
  });
}

const changeNotes = `
The cluster carries a change to its end by itself. Ctrl-C ends only the command, and the same command watches the change again.`;

function addMembers(program: Command, terminal: Terminal, setExitCode: SetExitCode): void {
  const member = program
    .command('member')
    .description('list, add, replace or remove the replicas of a running cluster');
  addCommand(member, 'list', {
    description: 'print the members, and what to do about one that is lost',
    options: clientOptions(),
    example: 'synod member list',
  }).action(async (flags: ClientFlags) => {
    setExitCode(await (await commands.member()).listCommand(flags, terminal));
  });
  addCommand(member, 'add', {
    description: 'make a learner a voter as soon as it has caught up; `synod serve --join` starts learners',
    options: changeOptions(),
    notes: changeNotes,
    example: 'synod member add 4',
  })
    .argument('<id>', '', parseMember)
    .action(async (id: number, flags: ChangeFlags) => {
      setExitCode(await (await commands.member()).addCommand(id, flags, terminal));
    });
  addCommand(member, 'replace', {
    description: 'let a learner take the place of a voter, which may be lost',
    options: replaceOptions(),
    notes: changeNotes,
    example: 'synod member replace 3 --with 4',
  })
    .argument('<id>', '', parseMember)
    .action(async (id: number, flags: ReplaceFlags) => {
      setExitCode(await (await commands.member()).replaceCommand(id, flags, terminal));
    });
  addCommand(member, 'remove', {
    description: 'remove voters or learners from the cluster, in one step',
    options: changeOptions(),
    notes: changeNotes,
    example: 'synod member remove 4',
  })
    .argument('<id...>', '', (text, ids: number[] | undefined) => [...(ids ?? []), parseMember(text)])
    .action(async (ids: number[], flags: ChangeFlags) => {
      setExitCode(await (await commands.member()).removeCommand(ids, flags, terminal));
    });
  addRecovery(member, terminal, setExitCode);
}

function addRecovery(member: Command, terminal: Terminal, setExitCode: SetExitCode): void {
  addCommand(member, 'policy', {
    description: 'print or set when a learner replaces a lost voter automatically',
    options: policyOptions(),
    example: 'synod member policy --replace-after 10m',
  }).action(async (flags: PolicyFlags) => {
    setExitCode(await (await commands.policy()).policyCommand(flags, terminal));
  });
  addCommand(member, 'salvage', {
    description: 'save what is left after a majority of the data directories is lost for good',
    options: salvageOptions(),
    notes: `
Steps:
  Stop the remaining replicas, and copy their data directories to one machine. This command changes none of them.
  It prints what is missing, and writes a snapshot. \`synod snapshot restore\` creates a new cluster from that.`,
    example: 'synod member salvage salvaged.synod --data-dir data-1 --data-dir data-2',
  })
    .argument('<file>')
    .action(async (file: string, flags: SalvageFlags) => {
      setExitCode(await (await commands.salvage()).salvageCommand(file, flags, terminal));
    });
}
