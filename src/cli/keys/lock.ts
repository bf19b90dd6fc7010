import { spawn } from 'node:child_process';
import { isatty } from 'node:tty';
import type { Lock } from '../../client/recipes/lock.js';
import { ignoresHangup } from '../../nodejs/process-defaults.js';
import { errorMessage } from '../../runtime/errors.js';
import { call, type ClientFlags } from '../client.js';
import { exitCodes, signalExitCode, wrongUsage, type ExitCode } from '../errors.js';
import type { Terminal } from '../terminal.js';

export interface LockFlags extends ClientFlags {
  readonly ttl: number;
}

/** Runs a program while it has a lock. Passes signals on to it. The program also gets SIGTERM if the lock is lost. */
async function runWith(lock: Lock, [program = '', ...commandLine]: readonly string[]): Promise<ExitCode> {
  const env = { ...process.env, SYNOD_FENCE: String(lock.fence) };
  const child = spawn(program, commandLine, { env, stdio: 'inherit' });
  lock.lost.addEventListener('abort', () => child.kill('SIGTERM'));
  const pass = (signal: NodeJS.Signals) => {
    // A terminal sends SIGINT to the program too. Many programs end at once when they get a second one.
    if (signal !== 'SIGINT' || ![0, 1, 2].some(isatty)) child.kill(signal);
  };
  process.on('SIGTERM', pass).on('SIGINT', pass);
  // If this process ended alone, the program would go on without its lock.
  if (!ignoresHangup()) process.on('SIGHUP', pass);
  try {
    return await new Promise((resolve, reject) => {
      child.once('error', reject);
      child.once('exit', (code, signal) => resolve(code ?? signalExitCode(signal ?? 'SIGTERM')));
    });
  } catch (error) {
    throw wrongUsage(`cannot run ${program}: ${errorMessage(error)}`);
  } finally {
    process.off('SIGTERM', pass).off('SIGINT', pass).off('SIGHUP', pass);
  }
}

export const lockCommand = (
  name: string,
  commandLine: readonly string[],
  flags: LockFlags,
  terminal: Terminal,
): Promise<ExitCode> => electCommand(name, '', commandLine, flags, terminal);

/** Waits for a lock, and runs a program with it. Returns the exit code of the program. @throws CommandFailure */
export const electCommand = (
  name: string,
  value: string,
  commandLine: readonly string[],
  flags: LockFlags,
  terminal: Terminal,
): Promise<ExitCode> =>
  call('lock', flags, terminal, async (clerk, { signal }) => {
    const lock = await clerk.lock(name, { value, ttlSeconds: flags.ttl, ...(signal && { signal }) });
    const wasLost = () => lock.lost.aborted;
    try {
      const exitCode = await runWith(lock, commandLine);
      return wasLost() ? exitCodes.unreachable : exitCode;
    } finally {
      if (!wasLost()) await lock.release();
    }
  });
