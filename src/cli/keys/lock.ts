import type { Command } from 'commander';
import { call, type ClientFlags } from '../client.js';
import { CommandFailure, wrongUsage, type ExitCode } from '../errors.js';
import { waitForReader, type Terminal } from '../terminal.js';
import { runJob } from './job/run.js';
import { waitWithWarning } from './waiting.js';

export interface LockFlags extends ClientFlags {
  readonly ttl: number;
}

export const lockCommand = (
  name: string,
  commandLine: readonly string[],
  flags: LockFlags,
  terminal: Terminal,
  command: Command,
): Promise<ExitCode> => electCommand(name, '', commandLine, flags, terminal, command);

/** The parser takes flags from anywhere before `--`, so the program would run without some of its own. @throws CommandFailure */
function checkWholeProgram(commandLine: readonly string[], { parent }: Command): void {
  const typed = parent?.args.slice(-commandLine.length) ?? commandLine;
  if (typed.some((word, index) => word !== commandLine[index]))
    throw wrongUsage(
      'a flag follows the name of the program; put the flags of synod first, and then -- and the program',
    );
}

/** Node.js has already replaced the invalid bytes, so the program could get the name of another file. @throws CommandFailure */
function checkText(commandLine: readonly string[]): void {
  if (commandLine.some((word) => word.includes('\uFFFD')))
    throw wrongUsage(
      'an argument of the program is not valid UTF-8, or contains U+FFFD; pass it in a variable, or put the command into a script',
    );
}

/** Waits for a lock, and runs a program with it. Returns the exit code of the program. @throws CommandFailure */
export async function electCommand(
  name: string,
  value: string,
  commandLine: readonly string[],
  flags: LockFlags,
  terminal: Terminal,
  command: Command,
): Promise<ExitCode> {
  checkWholeProgram(commandLine, command);
  checkText(commandLine);
  // In `synod shell`, the output of the program would overtake that of earlier commands.
  await waitForReader(terminal, 0);
  return call('lock', flags, terminal, async (clerk, { signal }) => {
    const locking = clerk.lock(name, { value, ttlSeconds: flags.ttl, ...(signal && { signal }) });
    const lock = await waitWithWarning(locking, flags, terminal);
    const end = await runJob(commandLine, lock, flags.ttl * 1000, terminal);
    if (end.kind === 'expired' || lock.lost.aborted)
      throw new CommandFailure({
        kind: 'unreachable',
        message: 'the lock is lost, or was not renewed in time; the program may not have finished its work',
      });
    await lock.release();
    if (end.kind === 'not-started') throw wrongUsage(`cannot run ${commandLine[0]}: ${end.problem}`);
    return end.exitCode;
  });
}
