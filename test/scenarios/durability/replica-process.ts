import { spawn, type ChildProcess } from 'node:child_process';
import { closeSync, openSync, readFileSync } from 'node:fs';
import { fileURLToPath } from 'node:url';
import type { KillAt, ReplicaSettings } from './replica-settings.js';
import { isFullRun } from './rounds.js';

const mainPath = fileURLToPath(new URL('./replica-main.js', import.meta.url));

/** Most processes live for seconds, in which inlining costs more CPU time than it saves. */
const nodeFlags = isFullRun ? [] : ['--no-turbo-inlining'];

/** Exit code or signal of a process. */
export type ExitStatus = number | NodeJS.Signals;

const running = new Set<ReplicaProcess>();

// A paused process would not end with this one.
process.on('exit', () => {
  for (const replica of running) replica.signal('SIGKILL');
});

/** A replica process whose output is appended to a log file. */
export class ReplicaProcess {
  readonly exited: Promise<ExitStatus>;
  /** Undefined while the process runs. */
  exit: ExitStatus | undefined;
  readonly #child: ChildProcess;

  constructor(
    readonly settings: ReplicaSettings,
    readonly logPath: string,
  ) {
    const log = openSync(logPath, 'a');
    this.#child = spawn(process.execPath, [...nodeFlags, mainPath, JSON.stringify(settings)], {
      stdio: ['pipe', log, log],
    });
    closeSync(log);
    this.#child.stdin?.on('error', () => undefined);
    running.add(this);
    this.exited = new Promise((resolve, reject) => {
      this.#child.once('error', reject);
      this.#child.once('exit', (code, signal) => {
        running.delete(this);
        const ending = code ?? signal;
        if (ending === null) throw new Error('a process ended without an exit code or signal');
        this.exit = ending;
        resolve(ending);
      });
    });
  }

  get pid(): number {
    const { pid } = this.#child;
    if (pid === undefined) throw new Error(`replica ${this.settings.id} could not be started`);
    return pid;
  }

  /** Sets the point at which the running process kills itself. */
  arm(killAt: KillAt): void {
    this.#child.stdin?.write(`${JSON.stringify(killAt)}\n`);
  }

  signal(signal: NodeJS.Signals): void {
    this.#child.kill(signal);
  }

  async kill(): Promise<void> {
    this.signal('SIGKILL');
    await this.exited;
  }

  lastOutput(): string {
    return readFileSync(this.logPath, 'utf8').trimEnd().split('\n').at(-1) ?? '';
  }
}
