import { expect } from 'chai';
import { mkdtempSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { RunningCommand } from '../../../system/processes/command.js';
import { hangLimitMs } from '../../../support/run-settings.js';
import { until } from '../../../support/until.js';
import { passwordOf } from '../../../support/users.js';

/** Something that happens while a command stands at a point of stop-at-steps.ts. */
export interface Incident {
  readonly point: string;
  readonly happen: (command: Command) => Promise<void>;
}

const passwords = {
  SYNOD_FROM_PASSWORD: passwordOf('root'),
  SYNOD_TO_PASSWORD: passwordOf('root'),
  SYNOD_PASSWORD: passwordOf('root'),
};

/** A run of `synod migrate` or `synod migrate-back` in a terminal. */
export class Command {
  readonly process: RunningCommand;
  #isClosed = false;
  /** Resolves when the incident is over. */
  #incident: Promise<void> = Promise.resolve();

  constructor(
    readonly words: readonly string[],
    directory: string,
    incident?: Incident,
  ) {
    if (incident === undefined) {
      this.process = new RunningCommand(words, passwords);
      return;
    }
    const points = mkdtempSync(join(directory, 'points-'));
    const preload = `--import=${new URL('../stop-at-steps.js', import.meta.url).href}`;
    this.process = new RunningCommand(words, { ...passwords, NODE_OPTIONS: preload, POINTS: points });
    void this.#leadThroughPoints(points, incident);
  }

  get isRunning(): boolean {
    return this.process.exit === undefined;
  }

  /** Waits until the command has printed the text or has exited, and returns whether it has printed it. */
  async prints(text: RegExp): Promise<boolean> {
    await until(`synod ${this.words.join(' ')} goes on`, hangLimitMs, () =>
      !this.isRunning || text.test(this.process.stderr) ? true : undefined,
    );
    await this.#incident;
    this.#expectNoCrash();
    return text.test(this.process.stderr);
  }

  /** Waits for the exit, and returns whether its code is 0. */
  async succeeds(): Promise<boolean> {
    await this.prints(/$./);
    return this.process.exit === 0;
  }

  signal(signal: NodeJS.Signals): void {
    this.#isClosed = true;
    this.process.kill(signal);
  }

  #expectNoCrash(): void {
    const { exit, stderr } = this.process;
    expect(stderr, 'a command has crashed').not.to.match(/^\s+at .*:\d+:\d+\)?$/m);
    const signalled = this.#isClosed ? ['SIGKILL', 'SIGHUP', 'SIGINT', 129, 130] : [];
    expect(exit, 'the exit of a command').to.be.oneOf([undefined, 0, 2, 3, ...signalled]);
  }

  async #leadThroughPoints(points: string, { point, happen }: Incident): Promise<void> {
    let next = 1;
    while (this.isRunning) {
      await sleep(5);
      const name = new RegExp(`^point ${next} (.*)\n`, 'm').exec(this.process.stderr)?.[1];
      if (name === undefined) continue;
      if (name === point) this.#incident = happen(this);
      // `prints` reports a failure of the incident.
      await this.#incident.catch(() => undefined);
      if (this.process.exit === undefined) writeFileSync(join(points, String(next)), '');
      next += 1;
    }
  }
}
