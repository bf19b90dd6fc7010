import { exitCodes, type ExitCode } from './errors.js';
import { synodProgram } from './program.js';
import { runProgram } from './parser.js';
import type { Terminal } from './terminal.js';

/** Runs a command line of `synod` and returns its exit code. Never rejects. */
export async function run(commandLine: readonly string[], terminal: Terminal): Promise<ExitCode> {
  let exitCode: ExitCode = exitCodes.done;
  const program = synodProgram(terminal, (code) => (exitCode = code));
  return (await runProgram(program, commandLine, terminal)) || exitCode;
}
