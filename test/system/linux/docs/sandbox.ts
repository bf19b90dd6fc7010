import { spawn, type ChildProcessByStdio } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, mkdtempSync, readFileSync } from 'node:fs';
import { rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { Readable, Writable } from 'node:stream';
import { hangLimitMs } from '../../../support/run-settings.js';
import { until } from '../../../support/until.js';

export const quoted = (text: string): string => `'${text.replaceAll("'", "'\\''")}'`;

export interface Outcome {
  /** Undefined while the command runs. */
  readonly exitCode: number | undefined;
  /** Standard output and standard error. */
  readonly output: string;
}

export interface SandboxOptions {
  /** The command that starts bash. */
  readonly shell: readonly [string, ...string[]];
  /** The script that prepares the shell. */
  readonly setup: string;
  /** For each command. */
  readonly limitMs: number;
}

/** A shell in namespaces of its own. All of its processes end with it. */
const isolated: SandboxOptions = {
  shell: ['unshare', '-rmnpf', '--mount-proc', '--kill-child', 'bash', '-s'],
  setup: 'test/system/linux/docs/sandbox.sh',
  limitMs: hangLimitMs,
};

/** A shell that keeps its variables and its directory from one command to the next. */
export class Sandbox {
  readonly #folder = mkdtempSync(join(tmpdir(), 'synod-docs-'));
  readonly #shell: ChildProcessByStdio<Writable, null, Readable>;
  readonly #closed: Promise<unknown>;
  readonly #limitMs: number;
  #errors = '';
  #count = 0;

  constructor({ shell: [program, ...words], setup, limitMs } = isolated) {
    this.#limitMs = limitMs;
    this.#shell = spawn(program, words, {
      env: { PATH: process.env['PATH'], SANDBOX: this.#folder },
      stdio: ['pipe', 'ignore', 'pipe'],
    });
    this.#closed = once(this.#shell, 'close');
    this.#shell.stderr.on('data', (chunk: Buffer) => (this.#errors += chunk.toString()));
    this.#shell.stdin.on('error', () => undefined).write(`. ${setup}\n`);
  }

  /** Runs a command to its end. With `ready`, it runs in the background, and the call ends when its output matches. */
  async run(command: string, ready?: RegExp): Promise<Outcome> {
    const file = join(this.#folder, `output-${(this.#count += 1)}`);
    const read = (path: string) => (existsSync(path) ? readFileSync(path, 'utf8') : '');
    const script = `eval ${quoted(command)} < /dev/null &> ${quoted(file)}; echo $? > ${quoted(file)}.exit`;
    this.#shell.stdin.write(`{ ${script}; }${ready === undefined ? '' : ' &'}\n`);
    return until(command, this.#limitMs, () => {
      if (this.#shell.exitCode !== null) throw new Error(`the shell has exited: ${this.#errors}`);
      const [exit, output] = [read(`${file}.exit`), read(file)];
      if (exit !== '') return { exitCode: Number(exit), output };
      return ready?.test(output) ? { exitCode: undefined, output } : undefined;
    }).catch((error: unknown) => {
      throw new Error(`${String(error)}\n${read(file)}`);
    });
  }

  async close(): Promise<void> {
    this.#shell.kill('SIGKILL');
    await this.#closed;
    await rm(this.#folder, { recursive: true, maxRetries: 30 });
  }
}
