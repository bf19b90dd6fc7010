import { Readable } from 'node:stream';
import { exitCodes, type ExitCode } from '../../src/cli/errors.js';
import { run } from '../../src/cli/program.js';
import type { Terminal } from '../../src/cli/terminal.js';

/** Records all output. */
export class FakeTerminal implements Terminal {
  /** Output that is not text has one character for each byte. */
  stdout = '';
  stderr = '';
  /** All progress texts in order. */
  readonly shown: string[] = [];
  isInteractive = true;
  readonly parentProcess = undefined;
  readonly #interruption = new AbortController();

  constructor(private readonly input: string | Uint8Array = '') {}

  get interrupted(): AbortSignal {
    return this.#interruption.signal;
  }

  out(output: string | Uint8Array): void {
    this.stdout += typeof output === 'string' ? output : Buffer.from(output).toString('latin1');
  }

  note(line: string): void {
    this.stderr += `${line}\n`;
  }

  progress(text: string): void {
    this.shown.push(text);
  }

  openInput(): Readable {
    return Readable.from([Buffer.from(this.input)]);
  }

  interrupt(): void {
    this.#interruption.abort();
  }
}

export interface CommandResult {
  readonly exitCode: ExitCode;
  readonly stdout: string;
  readonly stderr: string;
}

/** Runs a command line in this process. */
export async function runCommandLine(
  commandLine: readonly string[],
  terminal = new FakeTerminal(),
): Promise<CommandResult> {
  const exitCode = await run(commandLine, terminal);
  return { exitCode, stdout: terminal.stdout, stderr: terminal.stderr };
}

export const nothingPrinted: CommandResult = { exitCode: exitCodes.done, stdout: '', stderr: '' };
