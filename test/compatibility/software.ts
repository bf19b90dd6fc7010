import { spawn } from 'node:child_process';
import { join, resolve } from 'node:path';
import { pathToFileURL } from 'node:url';
import type { Clerk } from '../../src/index.js';

/** The calls that the clerks of all releases have. */
export type AnyClerk = Pick<Clerk, 'get' | 'put' | 'append' | 'putHash' | 'close'>;

/** With the default of 1 s, the retries of large values can overload a busy machine for good. */
const attemptTimeoutMs = 10_000;

/** A process of the `synod` command. */
export class SynodProcess {
  stdout = '';
  stderr = '';
  /** The exit code or the signal, once the process has exited. */
  exit: number | string | undefined;
  readonly exited: Promise<void>;
  readonly #child;

  constructor(main: string, words: readonly string[]) {
    this.#child = spawn(process.execPath, [main, ...words], { env: { PATH: process.env['PATH'] } });
    this.#child.stdout.on('data', (chunk: Buffer) => (this.stdout += chunk.toString()));
    this.#child.stderr.on('data', (chunk: Buffer) => (this.stderr += chunk.toString()));
    this.exited = new Promise((done) => {
      this.#child.once('close', (code, signal) => {
        this.exit = code ?? String(signal);
        done();
      });
    });
  }

  async stop(signal: NodeJS.Signals): Promise<void> {
    this.#child.kill(signal);
    await this.exited;
  }
}

/** A built checkout: its command and its clerk. */
export class Software {
  constructor(private readonly directory: string) {}

  start(...words: string[]): SynodProcess {
    return new SynodProcess(join(this.directory, 'build/src/cli/main.js'), words);
  }

  /** Runs a command that must succeed. */
  async run(...words: string[]): Promise<void> {
    const command = this.start(...words);
    await command.exited;
    if (command.exit !== 0) throw new Error(`synod ${words.join(' ')}: ${command.exit}: ${command.stderr}`);
  }

  async clerk(endpoints: readonly string[]): Promise<AnyClerk> {
    const entry = pathToFileURL(join(this.directory, 'build/src/index.js')).href;
    const exported = (await import(entry)) as { Clerk: typeof Clerk };
    return new exported.Clerk({ endpoints, attemptTimeoutMs });
  }
}

export const current = new Software(resolve('.'));
