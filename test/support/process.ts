import { spawn, type ChildProcess } from 'node:child_process';
import { closeSync, mkdirSync, openSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { hangLimitMs } from './run-settings.js';
import { until } from './until.js';

/** The exit code, or the signal that terminated the process. */
export type ExitStatus = number | NodeJS.Signals;

export interface ExitedProcess {
  readonly exit: ExitStatus;
  readonly stdout: string;
  readonly stderr: string;
}

export interface ProcessOptions {
  /** The working directory. Default: that of the tests. */
  readonly directory?: string | undefined;
  /** Starts a process group, like a job of a shell. */
  readonly ownGroup?: boolean;
  /** Appends both outputs to this file instead of `stdout` and `stderr`. Unlike a pipe, a file never waits for a busy test. */
  readonly logPath?: string;
  /** A file that the process can append to as descriptor 3. */
  readonly sideLogPath?: string;
}

export const crashDirectory = fileURLToPath(new URL('../../crashes', import.meta.url));
const crashSignals: readonly ExitStatus[] = ['SIGABRT', 'SIGBUS', 'SIGFPE', 'SIGILL', 'SIGSEGV', 'SIGTRAP'];

const running = new Set<TestProcess>();

// A process that is paused, or has its own group, would outlive the tests.
process.on('exit', () => {
  for (const child of running) child.kill('SIGKILL');
});

/** The default action would skip that handler. It listens only while processes run, because a busy simulation would never call it. */
function exitOnTermination(signal: NodeJS.Signals): void {
  if (process.listenerCount(signal) === 1) process.exit(signal === 'SIGINT' ? 130 : 143);
}

/**
 * A child process of a test. Of the environment it inherits only PATH. If it crashes, its whole output is saved in `build/crashes`,
 * because the test may fail for a later reason, or not at all.
 */
export class TestProcess {
  /** Resolves once the output is complete. */
  readonly exited: Promise<ExitedProcess>;
  /** Undefined until `exited` resolves. */
  exit: ExitStatus | undefined;
  stdout = '';
  stderr = '';
  #output = '';
  readonly #logPath: string | undefined;
  readonly #child: ChildProcess;

  constructor(
    commandLine: readonly string[],
    environment: NodeJS.ProcessEnv = {},
    { directory, ownGroup = false, logPath, sideLogPath }: ProcessOptions = {},
  ) {
    const [log, sideLog] = [logPath, sideLogPath].map((path) =>
      path === undefined ? undefined : openSync(path, 'a'),
    );
    this.#logPath = logPath;
    this.#child = spawn(commandLine[0]!, commandLine.slice(1), {
      cwd: directory,
      detached: ownGroup,
      stdio: ['pipe', log ?? 'pipe', log ?? 'pipe', sideLog ?? 'ignore'],
      env: { PATH: process.env['PATH'], ...environment },
    });
    for (const descriptor of [log, sideLog]) if (descriptor !== undefined) closeSync(descriptor);
    for (const stream of ['stdout', 'stderr'] as const)
      this.#child[stream]?.setEncoding('utf8').on('data', (text: string) => this.#record(stream, text));
    this.#child.stdin?.on('error', () => undefined);
    if (running.size === 0) process.on('SIGTERM', exitOnTermination).on('SIGINT', exitOnTermination);
    running.add(this);
    this.exited = new Promise((resolve) => {
      this.#child.once('close', (code, signal) => {
        running.delete(this);
        if (running.size === 0) process.off('SIGTERM', exitOnTermination).off('SIGINT', exitOnTermination);
        this.exit = code ?? signal!;
        if (crashSignals.includes(this.exit)) this.#saveCrash(commandLine);
        resolve({ exit: this.exit, stdout: this.stdout, stderr: this.stderr });
      });
    });
    // A program that cannot start then exits with a negative code.
    this.#child.on('error', (error) => this.#record('stderr', `${error.message}\n`));
  }

  get pid(): number {
    return this.#child.pid!;
  }

  /** Both outputs, in the order of their arrival. */
  get output(): string {
    return this.#logPath === undefined ? this.#output : readFileSync(this.#logPath, 'utf8');
  }

  kill(signal: NodeJS.Signals): void {
    this.#child.kill(signal);
  }

  /** Needs `ownGroup`. */
  killGroup(signal: NodeJS.Signals): void {
    process.kill(-this.pid, signal);
  }

  async stop(signal: NodeJS.Signals = 'SIGKILL'): Promise<void> {
    this.kill(signal);
    await this.exited;
  }

  write(text: string): void {
    this.#child.stdin?.write(text);
  }

  /** Writes all of standard input. */
  input(text: string | Buffer): void {
    this.#child.stdin?.end(text);
  }

  /** Resolves once the output matches `pattern`. */
  printed(stream: 'stdout' | 'stderr', pattern: RegExp): Promise<RegExpExecArray> {
    const what = `${stream} has ${pattern}`;
    return until(what, hangLimitMs, () => {
      const match = pattern.exec(this[stream]);
      if (match === null) this.#expectRunning(what);
      return match ?? undefined;
    });
  }

  /** Waits until `check` returns true without an error. */
  async until(what: string, check: () => boolean | Promise<boolean>): Promise<void> {
    await until(what, hangLimitMs, async () => {
      this.#expectRunning(what);
      return (await Promise.resolve(check()).catch(() => false)) || undefined;
    });
  }

  #expectRunning(what: string): void {
    if (this.exit !== undefined) throw new Error(`exited with ${this.exit} before ${what}:\n${this.output}`);
  }

  #record(stream: 'stdout' | 'stderr', text: string): void {
    this[stream] += text;
    this.#output += text;
  }

  #saveCrash(commandLine: readonly string[]): void {
    const path = join(crashDirectory, `${this.pid}.log`);
    mkdirSync(crashDirectory, { recursive: true });
    writeFileSync(path, `${this.exit}: ${commandLine.join(' ')}\n${this.output}`);
    console.error(`a process died of ${this.exit}; its output is in ${path}`);
  }
}

export const runningProcesses = (): TestProcess[] => [...running];

/** Kills all running processes, for `afterEach`. */
export const stopProcesses = () => Promise.all(runningProcesses().map((child) => child.stop()));
