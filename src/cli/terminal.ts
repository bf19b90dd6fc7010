import type { Clerk } from '../client/clerk.js';

/** Input, output and signals of a command. Tests replace it to run commands in their own process. */
export interface Terminal {
  /** Writes results to standard output, unchanged. */
  out(text: string): void;
  /** Writes a line to standard error. */
  note(line: string): void;
  /** Replaces the progress line on standard error; no effect unless interactive. */
  progress(text: string): void;
  /** Whether standard error is a terminal. */
  readonly isInteractive: boolean;
  /** The present size of standard output; undefined unless it is a terminal. */
  readonly screen?: { readonly columns: number; readonly rows: number } | undefined;
  /** Whether the reader of standard output has ended. */
  readonly isOutputClosed?: boolean;
  /**
   * Reads all of standard input.
   * @throws RangeError if it is longer than `limitBytes`
   */
  readInput(limitBytes: number): Promise<Uint8Array>;
  /** Aborts at the first Ctrl-C or SIGTERM. */
  readonly interrupted: AbortSignal;
  /** The parent process, if there is an IPC channel to it. */
  readonly parentProcess: ParentProcess | undefined;
  /** Clerks that stay open for later commands, by their options. Undefined: each command has its own. */
  readonly sharedClerks?: Map<string, Clerk>;
}

/** IPC channel from `serve` to the `dev` that started it. */
export interface ParentProcess {
  /** Resolves once the message is sent, or the channel is closed. */
  send(message: unknown): Promise<void>;
  /** Messages that have arrived before are passed to the first listener. */
  onMessage(listener: (message: unknown) => void): void;
  /** Aborts when the channel closes, also if the parent is killed. */
  readonly disconnected: AbortSignal;
}

export const printJson = (terminal: Terminal, value: unknown): void =>
  terminal.out(`${JSON.stringify(value)}\n`);

/** Resolves when `signal` aborts. */
export function whenAborted(signal: AbortSignal): Promise<void> {
  return new Promise((resolve) => {
    if (signal.aborted) resolve();
    else signal.addEventListener('abort', () => resolve(), { once: true });
  });
}
