import { spawn, type ChildProcess } from 'node:child_process';
import { fileURLToPath } from 'node:url';
import { hangLimitMs } from '../support/run-settings.js';
import { until } from '../support/until.js';

/** Compiled entry point of the command. */
export const commandPath = fileURLToPath(new URL('../../src/cli/main.js', import.meta.url));

export interface ExitedCommand {
  /** The exit code, or the signal that terminated the process. */
  readonly exit: number | NodeJS.Signals;
  readonly stdout: string;
  readonly stderr: string;
}

const started = new Set<RunningCommand>();

/** Runs `synod` in a child process, and records its output. */
export class RunningCommand {
  readonly exited: Promise<ExitedCommand>;
  stdout = '';
  stderr = '';
  readonly #child: ChildProcess;

  /**
   * @param directory working directory. Default: that of the tests.
   * @param onTerminal connects the command to a terminal, whose screen is the standard output
   */
  constructor(
    commandLine: readonly string[],
    environment: Readonly<Record<string, string>> = {},
    directory?: string,
    onTerminal = false,
  ) {
    const words = [process.execPath, commandPath, ...commandLine];
    const [program = '', ...rest] = onTerminal
      ? ['script', '-qefc', `exec ${words.join(' ')}`, '/dev/null']
      : words;
    this.#child = spawn(program, rest, {
      cwd: directory,
      // A separate process group, like a job of a shell.
      detached: true,
      stdio: ['pipe', 'pipe', 'pipe'],
      env: { PATH: process.env['PATH'], ...environment },
    });
    this.#child.stdout?.on('data', (chunk: Buffer) => (this.stdout += chunk.toString()));
    this.#child.stderr?.on('data', (chunk: Buffer) => (this.stderr += chunk.toString()));
    this.#child.stdin?.on('error', () => undefined);
    started.add(this);
    this.exited = new Promise((resolve) => {
      this.#child.once('close', (code, signal) => {
        started.delete(this);
        const exit = code ?? signal;
        if (exit === null) throw new Error('the process exited without a code and without a signal');
        resolve({ exit, stdout: this.stdout, stderr: this.stderr });
      });
    });
  }

  get pid(): number {
    return this.#child.pid!;
  }

  kill(signal: NodeJS.Signals): void {
    this.#child.kill(signal);
  }

  /** Sends SIGINT to the process group, like a terminal. */
  pressCtrlC(): void {
    process.kill(-this.pid, 'SIGINT');
  }

  write(text: string): void {
    this.#child.stdin?.write(text);
  }

  /** Writes all of standard input. */
  input(text: string | Buffer): void {
    this.#child.stdin?.end(text);
  }

  /** Resolves once the output matches `pattern`. */
  async printed(stream: 'stdout' | 'stderr', pattern: RegExp): Promise<RegExpExecArray> {
    return until(`${stream} has ${pattern}`, hangLimitMs, () => {
      const match = pattern.exec(this[stream]);
      // Output can arrive after the exit; it is complete once the pipes are closed.
      if (match === null && !started.has(this)) throw new Error(`the command exited: ${this.stderr}`);
      return match ?? undefined;
    });
  }
}

/** Runs a command until it exits. */
export async function runCommand(
  commandLine: readonly string[],
  {
    input = '',
    environment = {},
  }: { input?: string | Buffer; environment?: Readonly<Record<string, string>> } = {},
): Promise<ExitedCommand> {
  const command = new RunningCommand(commandLine, environment);
  command.input(input);
  return command.exited;
}

/** Kills all running commands, for `afterEach`. The replicas of a killed `dev` exit on their own. */
export async function killCommands(): Promise<void> {
  const commands = [...started];
  for (const command of commands) command.kill('SIGKILL');
  await Promise.all(commands.map(({ exited }) => exited));
}
