import { Command, CommanderError, type Argument, type Option } from 'commander';
import { version } from '../bootstrap/defaults.js';
import {
  exitCodes,
  interruptedExitCode,
  toCommandFailure,
  type CommandFailure,
  type ExitCode,
} from './errors.js';
import { removeSchemes } from './flags.js';
import { printJson, type Terminal } from './terminal.js';

/**
 * Runs a command, given its arguments, its flags, the terminal and the parsed `Command`, in this order. It has the type of a method so
 * that each action can declare the types that its definition produces.
 */
type Action = { run(...parameters: unknown[]): ExitCode | Promise<ExitCode> }['run'];

/** The syntax and the help of a command. */
export interface CommandDefinition {
  readonly name: string;
  readonly description: string;
  readonly arguments?: readonly Argument[];
  readonly options: readonly Option[];
  /** Help text between the options and the example. */
  readonly notes?: string;
  readonly example: string;
  /** Imports the action on demand, so that a client command does not load the code of servers and simulations. */
  readonly load: () => Promise<Action>;
}

export interface CommandGroup {
  readonly name: string;
  readonly description: string;
  /** Options that all of its commands have. */
  readonly options?: readonly Option[];
  readonly commands: readonly Definition[];
}

export type Definition = (CommandDefinition | CommandGroup) & {
  /** The task under which the help of the program lists it. */
  readonly heading?: string;
};
export type SetExitCode = (exitCode: ExitCode) => void;

/** Builds a command line parser. It throws its errors, which `runProgram` prints. */
export function newProgram(
  definitions: readonly Definition[],
  terminal: Terminal,
  setExitCode: SetExitCode,
): Command {
  const program = new Command('synod')
    .description('an etcd-compatible replicated key/value store: servers, client and test tools')
    .version(version)
    .commandsGroup('Other commands:')
    .helpCommand('help [command]', 'print the help of a command')
    // With their arguments, the names would leave only half of each line for the description.
    .configureHelp({ subcommandTerm: (command) => command.name() })
    .exitOverride()
    .configureOutput({
      writeOut: (text) => terminal.out(text),
      writeErr: (text) => terminal.note(text.trimEnd()),
      outputError: () => undefined,
    });
  const add = (parent: Command, definition: Definition): void => {
    const command = parent.command(definition.name).description(definition.description);
    if (definition.heading !== undefined) command.helpGroup(definition.heading);
    for (const option of definition.options ?? []) command.addOption(option);
    if ('commands' in definition) {
      for (const child of definition.commands) add(command, child);
      return;
    }
    const { notes, example, load } = definition;
    for (const argument of definition.arguments ?? []) command.addArgument(argument);
    if (notes !== undefined) command.addHelpText('after', notes);
    command.addHelpText('after', `\nExample:\n  $ ${example}\n`).action(async (...parsed: unknown[]) => {
      const { connections } = command.opts<{ connections?: string }>();
      if (connections !== undefined) {
        const { applyConnections } = await import('./config/connections.js');
        await applyConnections(command, connections);
      }
      removeSchemes(command);
      const action = await load();
      // Commander passes the arguments, the flags and the command.
      setExitCode(await action(...parsed.slice(0, -1), terminal, command));
    });
  };
  for (const definition of definitions) add(program, definition);
  return program;
}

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
  // Some errors of a server begin with the name already, for the clients of etcd.
  const text = details.message.replace(/^synod: /, '');
  if (isJson) printJson(terminal, { error: details });
  else terminal.note(`synod: ${text}`);
  return details.kind === 'interrupted' ? interruptedExitCode(terminal.interrupted) : exitCode;
}

/** Searches the raw command line, because it may have failed to parse. */
export function hasJsonFlag(commandLine: readonly string[]): boolean {
  const end = commandLine.indexOf('--');
  return commandLine.slice(0, end < 0 ? undefined : end).includes('--json');
}
