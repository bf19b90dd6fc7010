import { logVerbosity, setLogVerbosity } from '@grpc/grpc-js';
import { printable } from '../runtime/printable.js';
import { toCommandFailure, type ExitCode } from './errors.js';
import { wrap } from './layout.js';
import { hasJsonFlag, report } from './parser.js';
import { ProgressLine, type ParentProcess, type Terminal } from './terminal.js';

/** The terminal of the current process. */
function processTerminal(): Terminal {
  const interruption = new AbortController();
  // Once, so that a second Ctrl-C terminates the process.
  for (const signal of ['SIGINT', 'SIGTERM'] as const) process.once(signal, () => interruption.abort());
  // A reader such as `head` may close the pipe early; the command continues.
  for (const stream of [process.stdout, process.stderr]) stream.on('error', () => undefined);
  let isOutputClosed = false;
  process.stdout.once('error', () => (isOutputClosed = true));
  const progress = new ProgressLine(process.stderr);
  return {
    out: (text) => {
      progress.show('');
      process.stdout.write(text);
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
    get isOutputClosed() {
      return isOutputClosed;
    },
    isInteractive: process.stderr.isTTY,
    isOutputTerminal: process.stdout.isTTY,
    readInput,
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

async function readInput(limitBytes: number): Promise<Uint8Array> {
  const chunks: Buffer[] = [];
  let bytes = 0;
  const input: AsyncIterable<Buffer> = process.stdin;
  for await (const chunk of input) {
    bytes += chunk.length;
    if (bytes > limitBytes) throw new RangeError(`standard input exceeds ${limitBytes} bytes`);
    chunks.push(chunk);
  }
  return Buffer.concat(chunks);
}

function parentChannel(): ParentProcess | undefined {
  if (process.send === undefined) return undefined;
  const disconnected = new AbortController();
  process.once('disconnect', () => disconnected.abort());
  if (!process.connected) disconnected.abort();
  return {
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
  const terminal = processTerminal();
  // Silence the logs of grpc-js; the commands report these errors.
  if (process.env['GRPC_VERBOSITY'] === undefined) setLogVerbosity(logVerbosity.NONE);
  const fail = (error: unknown): void =>
    exit(report(toCommandFailure(error), hasJsonFlag(commandLine), terminal), terminal.interrupted);
  process.on('uncaughtException', fail);
  process.on('unhandledRejection', fail);
  exit(await run(commandLine, terminal), terminal.interrupted);
}

/** Time for readers to take the last output. */
const flushLimitMs = 300;

/** Exits after both output streams are flushed. Waits for the reader of results, but not for that of errors or after Ctrl-C. */
const exit = (exitCode: ExitCode, { aborted: isInterrupted }: AbortSignal): void => {
  const end = () => process.exit(exitCode);
  if (isInterrupted) setTimeout(end, flushLimitMs);
  process.stdout.write('', () => {
    setTimeout(end, flushLimitMs);
    process.stderr.write('', end);
  });
};
