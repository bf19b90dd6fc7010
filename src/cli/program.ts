import type { Command } from 'commander';
import { checkOptions } from './check/definition.js';
import { addClientCommands, addCommand, newProgram, type SetExitCode } from './client-program.js';
import type { CertsFlags } from './certs/command.js';
import { certsOptions } from './certs/definition.js';
import type { CheckFlags } from './check/plan.js';
import type { DevFlags } from './dev/command.js';
import { devOptions } from './dev/definition.js';
import { givenFlags } from './engine-flags.js';
import { clientOptions, jsonOption } from './flags.js';
import type { ClientFlags } from './client.js';
import type { ServeFlags } from './serve/command.js';
import { serveOptions, viewdOptions } from './serve/flags.js';
import type { ViewdFlags } from './serve/viewd.js';
import { simOptions } from './sim/definition.js';
import type { SimFlags } from './sim/plan.js';
import type { RestoreFlags, SaveFlags } from './snapshot/commands.js';
import { restoreOptions, saveOptions } from './snapshot/definition.js';
import type { Terminal } from './terminal.js';

/** Imported on demand, so that a client command does not load the code of servers and simulations. */
const commands = {
  certs: () => import('./certs/command.js'),
  check: () => import('./check/command.js'),
  config: () => import('./config/commands.js'),
  configFile: () => import('./config/file.js'),
  dev: () => import('./dev/command.js'),
  serve: () => import('./serve/command.js'),
  shell: () => import('./shell/command.js'),
  sim: () => import('./sim/command.js'),
  snapshot: () => import('./snapshot/commands.js'),
  viewd: () => import('./serve/viewd.js'),
} as const;

/** Builds the command line parser. */
export function synodProgram(terminal: Terminal, setExitCode: SetExitCode): Command {
  const program = newProgram(terminal);
  addServers(program, terminal, setExitCode);
  addClientCommands(program, terminal, setExitCode);
  addShell(program, terminal, setExitCode);
  addTests(program, terminal, setExitCode);
  addSnapshots(program, terminal, setExitCode);
  addCertificates(program, terminal, setExitCode);
  addConfig(program, terminal, setExitCode);
  return program;
}

/** @param restarts the guarantee that is specific to the command */
const guarantees = (restarts: string): string => `
Guarantees:
  A write is acknowledged after a majority of the replicas has synced it to disk. It then survives kill -9 and power
  loss of any number of replicas, and the loss of a minority of the data directories. It does not survive the loss of
  a majority of the data directories, or disks that report a sync before the data is durable.
  ${restarts}
  With --engine primary-backup a write is acknowledged after primary and backup have stored it in memory. It survives
  the failure of one of them, but not of both, and not of a primary without a backup. There is no failover while the
  view service is down.`;

function addServers(program: Command, terminal: Terminal, setExitCode: SetExitCode): void {
  addCommand(program, 'dev', {
    description: 'run a local cluster, one process per replica',
    options: devOptions(),
    notes: guarantees(
      'Replicas that exit are restarted. With --in-memory they are not, and Ctrl-C discards all data.',
    ),
    example: 'synod dev --replicas 5 --port 7201 --data-dir data-of-five',
  }).action(async (flags: DevFlags, command: Command) => {
    setExitCode(await (await commands.dev()).devCommand(flags, givenFlags(command), terminal));
  });
  addCommand(program, 'serve', {
    description: 'run one replica',
    options: serveOptions(),
    notes: guarantees(
      'A replica that lost its data directory, or ran with --in-memory, must never restart under the same id.',
    ),
    example: 'synod serve --id 1 --peers 1=127.0.0.1:7201,2=127.0.0.1:7202,3=127.0.0.1:7203',
  }).action(async ({ config }: ServeFlags, commandLine: Command) => {
    const command =
      config === undefined
        ? commandLine
        : await (await commands.configFile()).withConfigFile(commandLine, config);
    const flags = command.opts<ServeFlags>();
    setExitCode(await (await commands.serve()).serveCommand(flags, givenFlags(command), terminal));
  });
  addCommand(program, 'viewd', {
    description: 'run the view service of a primary-backup cluster',
    options: viewdOptions(),
    example: 'synod viewd --listen 127.0.0.1:7200',
  }).action(async (flags: ViewdFlags) => {
    setExitCode(await (await commands.viewd()).viewdCommand(flags, terminal));
  });
}

function addShell(program: Command, terminal: Terminal, setExitCode: SetExitCode): void {
  addCommand(program, 'shell', {
    description: 'run client commands that are typed, or come from a pipe or file',
    options: clientOptions(),
    notes: `
Input:
  Each line is a command: put greeting 'hello, world'
  Words are quoted as in a POSIX shell. The flags of the shell are the defaults of the commands.`,
    example: 'synod shell --timeout 1m',
  }).action(async (flags: ClientFlags, command: Command) => {
    setExitCode(await (await commands.shell()).shellCommand(flags, command, terminal));
  });
}

function addTests(program: Command, terminal: Terminal, setExitCode: SetExitCode): void {
  addCommand(program, 'check', {
    description: 'send requests to a running cluster and check the responses for linearizability',
    options: checkOptions(),
    example: 'synod check --duration 1m',
  }).action(async (flags: CheckFlags) => {
    setExitCode(await (await commands.check()).checkCommand(flags, terminal));
  });
  addCommand(program, 'sim', {
    description: 'simulate clusters with injected faults, reproducible by seed',
    options: simOptions(),
    example: 'synod sim --engine omnipaxos --seeds 1000',
  }).action(async (flags: SimFlags) => {
    setExitCode(await (await commands.sim()).simCommand(flags, terminal));
  });
}

function addSnapshots(program: Command, terminal: Terminal, setExitCode: SetExitCode): void {
  const snapshot = program.command('snapshot').description('save or restore a snapshot of the cluster');
  addCommand(snapshot, 'save', {
    description: 'save a snapshot of a running cluster, or of a stopped replica, to a file',
    options: saveOptions(),
    example: 'synod snapshot save backup.synod',
  })
    .argument('<file>')
    .action(async (file: string, flags: SaveFlags) => {
      setExitCode(await (await commands.snapshot()).saveCommand(file, flags, terminal));
    });
  addCommand(snapshot, 'restore', {
    description: 'create the data directories of a new cluster from a snapshot',
    options: restoreOptions(),
    example: 'synod snapshot restore backup.synod --data-dir restored --replicas 3',
  })
    .argument('<file>')
    .action(async (file: string, flags: RestoreFlags) => {
      setExitCode(await (await commands.snapshot()).restoreCommand(file, flags, terminal));
    });
}

function addCertificates(program: Command, terminal: Terminal, setExitCode: SetExitCode): void {
  addCommand(program, 'certs', {
    description: 'issue or renew the TLS certificates of a cluster, with an authority of its own',
    options: certsOptions(),
    notes: `
Files:
  ca.crt      the authority that replicas and clients trust; ca.key issues certificates, and belongs on no other machine
  peer.crt    the same for all replicas: proves to the others that it is one of them
  server.crt  proves the host names of the replicas to clients
  NAME.crt    proves the name of a client
  Each has a key with the mode 0600. Replicas use renewed files within seconds, without a restart.`,
    example: 'synod certs tls --hosts db1.example.com,db2.example.com,db3.example.com',
  })
    .argument('<directory>')
    .action(async (directory: string, flags: CertsFlags) => {
      setExitCode(await (await commands.certs()).certsCommand(directory, flags, terminal));
    });
}

function addConfig(program: Command, terminal: Terminal, setExitCode: SetExitCode): void {
  const config = program.command('config').description('check a configuration file, or print its schema');
  addCommand(config, 'check', {
    description:
      'check a configuration file of serve and the files that it names, without starting a replica',
    options: [jsonOption()],
    example: 'synod config check /etc/synod/synod.yaml',
  })
    .argument('<file>')
    .argument('[flags...]', 'after --: flags that serve gets in addition to the file')
    .action(async (file: string, serveFlags: string[], flags: { json?: boolean }) => {
      setExitCode(await (await commands.config()).checkConfigCommand(file, serveFlags, flags, terminal));
    });
  addCommand(config, 'schema', {
    description: 'print the JSON Schema of configuration files, for editors',
    options: [],
    example: 'synod config schema',
  }).action(async () => {
    setExitCode((await commands.config()).schemaCommand(terminal));
  });
}
