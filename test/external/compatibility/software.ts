import { join, resolve } from 'node:path';
import { pathToFileURL } from 'node:url';
import type { Clerk } from '../../../src/index.js';
import { TestProcess } from '../../support/process.js';
import type { Release } from './releases.js';
import { builtRelease } from './releases/release.js';

/** The calls that the clerks of all releases have. */
export type AnyClerk = Pick<Clerk, 'get' | 'put' | 'append' | 'putHash' | 'close'>;

/** With the default of 1 s, the retries of large values can overload a busy machine for good. */
const attemptTimeoutMs = 10_000;

/** A built checkout: its command and its clerk. */
export class Software {
  constructor(private readonly directory: string) {}

  start(...words: string[]): TestProcess {
    return new TestProcess([process.execPath, join(this.directory, 'build/src/cli/main.js'), ...words]);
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

export const builtSoftware = async ({ commit }: Release): Promise<Software> =>
  new Software(await builtRelease(commit));
