import type { Command } from 'commander';
import { createInterface } from 'node:readline';
import type { Clerk } from '../../client/clerk.js';
import { exitCodes, type ExitCode } from '../errors.js';
import type { ClientFlags } from '../client.js';
import type { Terminal } from '../terminal.js';
import { ShellCommands } from './commands.js';
import { interact } from './interactive.js';

/** Runs the commands on standard input. They share their connections. */
export async function shellCommand(
  flags: ClientFlags,
  shell: Command,
  processTerminal: Terminal,
): Promise<ExitCode> {
  const sharedClerks = new Map<string, Clerk>();
  const terminal: Terminal = {
    ...processTerminal,
    readInput: () => Promise.reject(new RangeError('standard input has the commands of the shell')),
    sharedClerks,
  };
  const runLines = process.stdin.isTTY && process.stderr.isTTY ? interact : runScript;
  try {
    return await runLines(flags, shell, terminal);
  } finally {
    await Promise.all(Array.from(sharedClerks.values(), (clerk) => clerk.close()));
  }
}

/** Runs all lines of a pipe or file. Returns the exit code of the first command that failed. */
async function runScript(flags: ClientFlags, shell: Command, terminal: Terminal): Promise<ExitCode> {
  let lineNumber = 0;
  let failure: ExitCode = exitCodes.done;
  const note = (line: string) => terminal.note(`line ${lineNumber}: ${line}`);
  const commands = new ShellCommands(flags, shell, { ...terminal, note });
  const { interrupted: signal } = terminal;
  for await (const line of createInterface({ input: process.stdin, crlfDelay: Infinity, signal })) {
    lineNumber += 1;
    const exitCode = await commands.run(line);
    failure ||= exitCode;
    if (commands.hasExited || signal.aborted) break;
  }
  return failure;
}
