import type { Command } from 'commander';
import { backupDefinition, historyDefinition, undoDefinition } from './archive/definition.js';
import { certsDefinition } from './certs/definition.js';
import { checkDefinition } from './check/definition.js';
import { configDefinition } from './config/definition.js';
import { devDefinition } from './dev/definition.js';
import { exitCodes, type ExitCode } from './errors.js';
import { etcdDefinition, etcdutlDefinition, withGoSyntax } from './etcd/definition.js';
import { keyDefinitions, leaseDefinition, lockDefinitions, rangeDefinitions } from './keys/definition.js';
import { memberDefinition } from './member/definition.js';
import { migrateDefinition } from './migrate/definition.js';
import { newProgram, runProgram, type Definition, type SetExitCode } from './parser.js';
import { quotaDefinition } from './quota/definition.js';
import { serveDefinition, viewdDefinition } from './serve/definition.js';
import { groupDefinition, shardDefinition } from './shards/definition.js';
import { shellDefinition } from './shell/definition.js';
import { simDefinition } from './sim/definition.js';
import { snapshotDefinition } from './snapshot/definition.js';
import { statusDefinition } from './status/definition.js';
import type { Terminal } from './terminal.js';
import { usageDefinitions } from './usage/definition.js';

/** The commands that use a running cluster. `synod shell` has the same ones. */
const clientDefinitions = (): Definition[] => [
  ...keyDefinitions(),
  ...rangeDefinitions(),
  historyDefinition(),
  undoDefinition(),
  ...lockDefinitions(),
  leaseDefinition(),
  statusDefinition(),
  ...usageDefinitions(),
  quotaDefinition(),
  memberDefinition(),
  groupDefinition(),
  shardDefinition(),
];

/** Builds the command line parser. */
export function synodProgram(terminal: Terminal, setExitCode: SetExitCode): Command {
  const definitions = [
    ...[devDefinition(), serveDefinition(), viewdDefinition()],
    ...[...clientDefinitions(), shellDefinition(clientDefinitions)],
    ...[
      checkDefinition(),
      simDefinition(),
      snapshotDefinition(),
      backupDefinition(),
      certsDefinition(),
      configDefinition(),
    ],
    ...[etcdDefinition(), etcdutlDefinition(), migrateDefinition()],
  ];
  return newProgram(definitions, terminal, setExitCode);
}

/** Runs a command line of `synod` and returns its exit code. Never rejects. */
export async function run(commandLine: readonly string[], terminal: Terminal): Promise<ExitCode> {
  let exitCode: ExitCode = exitCodes.done;
  const program = synodProgram(terminal, (code) => (exitCode = code));
  return (await runProgram(program, withGoSyntax(commandLine), terminal)) || exitCode;
}
