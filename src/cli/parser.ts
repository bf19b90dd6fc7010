import { CommanderError, type Command } from 'commander';
import { exitCodes, toCommandFailure, type CommandFailure, type ExitCode } from './errors.js';
import { printJson, type Terminal } from './terminal.js';

/**
 * Runs a command line with a parser. Never rejects: an error is printed as one line on standard error, or with `--json` as one
 * object on standard output, and its exit code is returned.
 */
export async function runProgram(
  program: Command,
  commandLine: readonly string[],
  terminal: Terminal,
  isJson = hasJsonFlag(commandLine),
): Promise<ExitCode> {
  try {
    await program.parseAsync(commandLine, { from: 'user' });
    return exitCodes.done;
  } catch (error) {
    // --help and --version
    if (error instanceof CommanderError && error.exitCode === 0) return exitCodes.done;
    // Without a command, commander has printed the help.
    if (error instanceof CommanderError && error.code === 'commander.help') return exitCodes.usage;
    return report(toCommandFailure(error), isJson, terminal);
  }
}

/** Prints a failure and returns its exit code. */
export function report({ details, exitCode }: CommandFailure, isJson: boolean, terminal: Terminal): ExitCode {
  if (isJson) printJson(terminal, { error: details });
  else terminal.note(`synod: ${details.message}`);
  return exitCode;
}

/** Searches the raw command line, because it may have failed to parse. */
export function hasJsonFlag(commandLine: readonly string[]): boolean {
  const end = commandLine.indexOf('--');
  return commandLine.slice(0, end < 0 ? undefined : end).includes('--json');
}
