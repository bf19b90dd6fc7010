import type { Command } from 'commander';
import { addAbortSignal, type Readable } from 'node:stream';
import type { Clerk } from '../../client/clerk.js';
import { decodeLines, LongLineError } from '../../runtime/text.js';
import type { ClientFlags } from '../client.js';
import { exitCodes, interruptedExitCode, type ExitCode } from '../errors.js';
import { emptyInput, invalidInput, unreadable, type EmptyInputFlags } from '../keys/input.js';
import type { Definition } from '../parser.js';
import { waitForReader, type Terminal } from '../terminal.js';
import { ShellCommands } from './commands.js';
import { interact } from './interactive.js';

interface ShellFlags extends ClientFlags, EmptyInputFlags {
  readonly keepGoing?: boolean;
}

/** This has room for a value of 1 MiB with its quoting. */
const lineLimitBytes = 4 * 2 ** 20;

/** Runs the commands on standard input. They share their connections. */
export async function shellCommand(
  definitions: readonly Definition[],
  flags: ShellFlags,
  processTerminal: Terminal,
  shell: Command,
): Promise<ExitCode> {
  const sharedClerks = new Map<string, Clerk>();
  const terminal: Terminal = {
    ...processTerminal,
    openInput: () => {
      throw invalidInput('standard input is in use by the shell');
    },
    sharedClerks,
    // The output of the other commands still needs its reader.
    runsUntilStopped: () => undefined,
  };
  const open = (output: Terminal) => new ShellCommands(definitions, flags, shell, output);
  const isTyped = process.stdin.isTTY && process.stderr.isTTY;
  try {
    return await (isTyped
      ? interact(open, flags, terminal)
      : runScript(processTerminal.openInput(), open, terminal, flags));
  } finally {
    await Promise.all(Array.from(sharedClerks.values(), (clerk) => clerk.close()));
  }
}

/** Runs the lines of a pipe or file. Returns the exit code of the first command that failed. @throws CommandFailure */
async function runScript(
  input: Readable,
  open: (terminal: Terminal) => ShellCommands,
  terminal: Terminal,
  { keepGoing, allowEmptyInput }: ShellFlags,
): Promise<ExitCode> {
  let lineNumber = 0;
  let isEmpty = true;
  let failure: ExitCode = exitCodes.done;
  const note = (line: string) => terminal.note(`line ${lineNumber}: ${line}`);
  const commands = open({ ...terminal, note });
  const { interrupted: signal } = terminal;
  try {
    for await (const line of decodeLines(addAbortSignal(signal, input), lineLimitBytes)) {
      lineNumber += 1;
      isEmpty &&= line.trim() === '';
      const exitCode = await commands.run(line);
      failure ||= exitCode;
      await waitForReader(terminal);
      if (commands.hasExited || signal.aborted) break;
      if (keepGoing || exitCode === exitCodes.done || exitCode === exitCodes.keyMissing) continue;
      // A later line may rely on this one, as a `del` does on the `import` of a copy.
      note('stopped here; with --keep-going, the remaining lines would run');
      break;
    }
  } catch (error) {
    if (error instanceof LongLineError)
      throw invalidInput(
        `stopped at line ${lineNumber + 1}: ${error.message}; \`import FILE\` takes larger values`,
      );
    if (!signal.aborted) throw unreadable('-', error);
  }
  if (isEmpty && !allowEmptyInput && !signal.aborted) throw emptyInput('-');
  return failure || (signal.aborted ? interruptedExitCode(signal) : exitCodes.done);
}
