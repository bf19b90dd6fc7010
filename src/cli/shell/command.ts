import type { Command } from 'commander';
import { addAbortSignal, type Readable } from 'node:stream';
import type { Clerk } from '../../client/clerk.js';
import { decodeLines } from '../../runtime/text.js';
import type { ClientFlags } from '../client.js';
import { exitCodes, interruptedExitCode, type ExitCode } from '../errors.js';
import type { Definition } from '../parser.js';
import { waitForReader, type Terminal } from '../terminal.js';
import { ShellCommands } from './commands.js';
import { interact } from './interactive.js';

/** Runs the commands on standard input. They share their connections. */
export async function shellCommand(
  definitions: readonly Definition[],
  flags: ClientFlags & { readonly keepGoing?: boolean },
  processTerminal: Terminal,
  shell: Command,
): Promise<ExitCode> {
  const sharedClerks = new Map<string, Clerk>();
  const inputInUse = () => new RangeError('standard input is in use by the shell');
  const terminal: Terminal = {
    ...processTerminal,
    readInput: () => Promise.reject(inputInUse()),
    openInput: () => {
      throw inputInUse();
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
      : runScript(processTerminal.openInput(), open, terminal, flags.keepGoing ?? false));
  } finally {
    await Promise.all(Array.from(sharedClerks.values(), (clerk) => clerk.close()));
  }
}

/** Runs the lines of a pipe or file. Returns the exit code of the first command that failed. */
async function runScript(
  input: Readable,
  open: (terminal: Terminal) => ShellCommands,
  terminal: Terminal,
  keepsGoing: boolean,
): Promise<ExitCode> {
  let lineNumber = 0;
  let failure: ExitCode = exitCodes.done;
  const note = (line: string) => terminal.note(`line ${lineNumber}: ${line}`);
  const commands = open({ ...terminal, note });
  const { interrupted: signal } = terminal;
  try {
    for await (const line of decodeLines(addAbortSignal(signal, input))) {
      lineNumber += 1;
      const exitCode = await commands.run(line);
      failure ||= exitCode;
      await waitForReader(terminal);
      if (commands.hasExited || signal.aborted) break;
      if (keepsGoing || exitCode === exitCodes.done || exitCode === exitCodes.keyMissing) continue;
      // A later line may rely on this one, as a `del` does on the `import` of a copy.
      note('stopped here; with --keep-going, the remaining lines would run');
      break;
    }
  } catch (error) {
    if (!signal.aborted) throw error;
  }
  return failure || (signal.aborted ? interruptedExitCode(signal) : exitCodes.done);
}
