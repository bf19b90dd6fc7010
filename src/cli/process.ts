import { logVerbosity, setLogVerbosity } from '@grpc/grpc-js';
import { keepOutputBlocking } from '../nodejs/blocking-output.js';
import { ignoreStraySignals } from '../nodejs/process-defaults.js';
import { nodeVersionProblem } from '../nodejs/version.js';
import { describeSystemError, hasCode, Interruption } from '../runtime/errors.js';
import { printable } from '../runtime/printable.js';
import { exitCodes, interruptedExitCode, toCommandFailure, wrongUsage, type ExitCode } from './errors.js';
import { wrap } from './layout.js';
import { hasJsonFlag, report } from './parser.js';
import { StandardOutput } from './standard-output.js';
import { ProgressLine, type ParentProcess, type Terminal } from './terminal.js';

/** The terminal of the current process. */
function processTerminal(output: StandardOutput, runsUntilStopped: () => void): Terminal {
  const interruption = new AbortController();
  // Once, so that a second Ctrl-C terminates the process.
  for (const signal of ['SIGINT', 'SIGTERM'] as const)
    process.once(signal, () => interruption.abort(new Interruption(signal)));
  // There is no place to report a failure of standard error.
  process.stderr.on('error', () => undefined);
  const progress = new ProgressLine(process.stderr);
  return {
    out: (text) => {
      progress.show('');
      output.write(text);
    },
    note: (text) => {
      progress.show('');
      process.stderr.write(`${text.split('\n').map(printable).flatMap(fitNote).join('\n')}\n`);
    },
    progress: (text) => progress.show(text),
    get screen() {
      const { isTTY, columns, rows } = process.stdout;
      return isTTY && columns > 0 ? { columns, rows } : undefined;
    },
    flush: (signal, aboveBytes) => output.flush(signal, aboveBytes),
    runsUntilStopped,
    shareOutput: keepOutputBlocking,
    isInteractive: process.stderr.isTTY,
    isOutputTerminal: process.stdout.isTTY,
    openInput: () => process.stdin,
    interrupted: interruption.signal,
    parentProcess: parentChannel(),
  };
}

/** Breaks a long note between words on a terminal. A line with a command stays whole, so that it can be copied. */
function fitNote(line: string): string[] {
  const { isTTY, columns } = process.stderr;
  const hasCommand = /^ |synod \w/.test(line);
  return isTTY && columns > 0 && line.length > columns && !hasCommand ? wrap(line, columns, '  ') : [line];
}

function parentChannel(): ParentProcess | undefined {
  if (process.send === undefined) return undefined;
  const disconnected = new AbortController();
  process.once('disconnect', () => disconnected.abort());
  if (!process.connected) disconnected.abort();
  return {
    isDev: process.env['SYNOD_PARENT'] === 'dev',
    disconnected: disconnected.signal,
    onMessage: (listener) => void process.on('message', listener),
    send: (message) =>
      new Promise((resolve) => {
        if (process.send === undefined || !process.connected) resolve();
        else process.send(message, undefined, undefined, () => resolve());
      }),
  };
}

/** Runs the command line of the current process, then exits. @param run resolves to the exit code, never rejects */
export async function runProcess(
  run: (commandLine: readonly string[], terminal: Terminal) => Promise<ExitCode>,
): Promise<void> {
  const commandLine = process.argv.slice(2);
  ignoreStraySignals();
  const output = new StandardOutput();
  let runsUntilStopped = false;
  const terminal = processTerminal(output, () => (runsUntilStopped = true));
  // Silence the logs of grpc-js; the commands report these errors.
  if (process.env['GRPC_VERBOSITY'] === undefined) setLogVerbosity(logVerbosity.NONE);
  let hasEnded = false;
  const exit = async (ofCommand: ExitCode): Promise<void> => {
    // A command can still return 0 after an uncaught error.
    if (hasEnded) return;
    hasEnded = true;
    if (!runsUntilStopped) await output.flush(terminal.interrupted);
    await output.flush(AbortSignal.timeout(flushLimitMs));
    const wasStopped = runsUntilStopped && terminal.interrupted.aborted;
    const exitCode = wasStopped ? ofCommand : withOutcomeOf(output, ofCommand, terminal);
    const end = (): never => process.exit(exitCode);
    setTimeout(end, flushLimitMs);
    process.stderr.write('', end);
  };
  const fail = (error: unknown): void =>
    void exit(report(toCommandFailure(error), hasJsonFlag(commandLine), terminal));
  process.on('uncaughtException', fail);
  process.on('unhandledRejection', fail);
  const problem = nodeVersionProblem();
  if (problem === undefined) await exit(await run(commandLine, terminal));
  else fail(wrongUsage(problem));
}

/** Time for the reader of errors, and after a signal also for that of results, to take the last output. */
const flushLimitMs = 300;

/** A command has not succeeded if its results are lost, unless a reader such as `head` wanted no more of them. */
function withOutcomeOf(
  { failure, isFlushed }: StandardOutput,
  exitCode: ExitCode,
  terminal: Terminal,
): ExitCode {
  // A parent that uses a socket as its pipe resets it if it leaves output unread.
  if (hasCode(failure, 'EPIPE') || hasCode(failure, 'ECONNRESET')) return exitCode;
  if (failure !== undefined) {
    terminal.note(`synod: standard output is incomplete: ${describeSystemError(failure)}`);
    return exitCode === exitCodes.done || exitCode === exitCodes.outputClosed ? exitCodes.storage : exitCode;
  }
  return isFlushed || exitCode !== exitCodes.done ? exitCode : interruptedExitCode(terminal.interrupted);
}
