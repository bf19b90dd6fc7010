import type { Readable } from 'node:stream';
import type { Clerk } from '../client/clerk.js';
import { printable } from '../runtime/printable.js';
import { exitCodes, type ExitCode } from './errors.js';
import { clip, lineWidth } from './layout.js';

/** Input, output and signals of a command. Tests replace it to run commands in their own process. */
export interface Terminal {
  /** Writes results to standard output, unchanged. */
  out(output: string | Uint8Array): void;
  /** Writes a line to standard error. */
  note(line: string): void;
  /** Replaces the progress line on standard error; no effect unless interactive. */
  progress(text: string): void;
  /** Whether standard error is a terminal. */
  readonly isInteractive: boolean;
  /** Whether standard output is a terminal, also one that reports no size. */
  readonly isOutputTerminal?: boolean;
  /** The present size of standard output; undefined unless it is a terminal. */
  readonly screen?: { readonly columns: number; readonly rows: number } | undefined;
  /**
   * If more than `aboveBytes` of results are pending, waits until all are written, or `signal` aborts. Resolves to false if standard
   * output is closed or has failed.
   */
  flush?(signal: AbortSignal, aboveBytes: number): Promise<boolean>;
  /** Declares that a signal is the normal end of this command, which then needs no reader for its last output. */
  runsUntilStopped?(): void;
  /** Must precede the start of a program that shares the output. A note then holds up no timer, even if that program has filled the pipe. */
  shareOutput?(): void;
  /** Standard input as a stream. @throws CommandFailure if it is in use */
  openInput(): Readable;
  /** Aborts at the first Ctrl-C or SIGTERM. */
  readonly interrupted: AbortSignal;
  /** The parent process, if there is an IPC channel to it. */
  readonly parentProcess: ParentProcess | undefined;
  /** Clerks that stay open for later commands, by their options. Undefined: each command has its own. */
  readonly sharedClerks?: Map<string, Clerk>;
}

/** IPC channel from `serve` to the `dev` that started it. */
export interface ParentProcess {
  /** False for other parents that open a channel, such as process managers. */
  readonly isDev: boolean;
  /** Resolves once the message is sent, or the channel is closed. */
  send(message: unknown): Promise<void>;
  /** Messages that have arrived before are passed to the first listener. */
  onMessage(listener: (message: unknown) => void): void;
  /** Aborts when the channel closes, also if the parent is killed. */
  readonly disconnected: AbortSignal;
}

/** Escapes what could control a terminal, except tabs and line endings. A pipe or file gets the exact text. */
const forOutput = (terminal: Terminal, text: string): string =>
  terminal.isOutputTerminal ? text.replaceAll(/[^\t\r\n]+|\r(?!\n)/g, printable) : text;

export const printJson = (terminal: Terminal, value: unknown): void =>
  terminal.out(forOutput(terminal, `${JSON.stringify(value)}\n`));

/** Prints the result of a command that succeeded: `value` with `--json`, otherwise `text`. */
export function printResult(
  terminal: Terminal,
  { json }: { readonly json?: boolean },
  value: object,
  text = '',
): ExitCode {
  if (json) printJson(terminal, value);
  else if (text !== '') terminal.out(forOutput(terminal, text));
  return exitCodes.done;
}

/** A command gets this far ahead of its reader, because the store can compact the revision that it reads. */
const readAheadBytes = 32 * 2 ** 20;

/** Keeps a long output from piling up in memory. Resolves to false if further output is in vain. */
export const waitForReader = (terminal: Terminal, aboveBytes = readAheadBytes): Promise<boolean> =>
  terminal.flush?.(terminal.interrupted, aboveBytes) ?? Promise.resolve(true);

/** Resolves when `signal` aborts. */
export function whenAborted(signal: AbortSignal): Promise<void> {
  return new Promise((resolve) => {
    if (signal.aborted) resolve();
    else signal.addEventListener('abort', () => resolve(), { once: true });
  });
}

const clearLine = '\r\u001b[2K';

/** A line that is replaced in place. It never reaches the last column: a wrapped line would scroll with each update. */
export class ProgressLine {
  #shown = '';

  constructor(
    private readonly stream: {
      readonly isTTY: boolean;
      readonly columns: number;
      write(text: string): unknown;
    },
  ) {}

  /** An empty text removes the line. */
  show(text: string): void {
    const { stream } = this;
    if (!stream.isTTY || text === this.#shown) return;
    this.#shown = text;
    stream.write(clearLine + clip(printable(text), (stream.columns || lineWidth) - 1));
  }
}

const interactiveIntervalMs = 500;

/** The progress of a long command: updated in place on a terminal, otherwise printed as lines. Silent with `--json`. */
export class Progress {
  #timer: NodeJS.Timeout | undefined;

  constructor(
    private readonly terminal: Terminal,
    private readonly isJson: boolean,
  ) {}

  /** Shows the text periodically, until `show` or `end` is called. */
  repeat(text: () => string, lineIntervalMs: number): void {
    const intervalMs = this.terminal.isInteractive ? interactiveIntervalMs : lineIntervalMs;
    this.#timer = setInterval(() => this.#print(text()), intervalMs);
  }

  show(text: string): void {
    clearInterval(this.#timer);
    this.#print(text);
  }

  end(): void {
    clearInterval(this.#timer);
    if (this.terminal.isInteractive) this.#print('');
  }

  #print(text: string): void {
    if (this.isJson) return;
    if (this.terminal.isInteractive) this.terminal.progress(text);
    else this.terminal.note(text);
  }
}
