import { spawn, type ChildProcess } from 'node:child_process';
import { closeSync, openSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { heapBytes, mebibyte } from './draws.js';

/** Linux reports CPU time in hundredths of a second. */
const tickMs = 10;

/** Runs `synod` of a built checkout with the small heap, and appends its output to a file. */
export class SynodProcess {
  /** Resolves with the exit code or the signal. */
  readonly exited: Promise<number | string>;
  isKilled = false;
  readonly #child: ChildProcess;

  constructor(
    checkout: string,
    words: readonly string[],
    private readonly logPath: string,
  ) {
    const log = openSync(logPath, 'a');
    const memoryLog = openSync(logPath.replace(/log$/, 'memory'), 'a');
    const program = [
      '--import',
      import.meta.resolve('./memory-log.js'),
      join(checkout, 'build/src/cli/main.js'),
    ];
    this.#child = spawn(process.execPath, [...program, ...words], {
      // Ctrl-C then reaches only the test, which ends the replicas without reporting their exit.
      detached: true,
      stdio: ['ignore', log, log, memoryLog],
      env: { NODE_OPTIONS: `--max-old-space-size=${heapBytes / mebibyte}` },
    });
    closeSync(log);
    closeSync(memoryLog);
    this.exited = new Promise((resolve) =>
      this.#child.once('exit', (code, signal) => resolve(code ?? String(signal))),
    );
  }

  get isRunning(): boolean {
    return !this.isKilled && this.#child.exitCode === null && this.#child.signalCode === null;
  }

  async kill(): Promise<void> {
    this.isKilled = true;
    this.#child.kill('SIGKILL');
    await this.exited;
  }

  /** Resident memory without mapped files. Only for a running process. */
  anonymousBytes(): number {
    return 1024 * Number(/^RssAnon:\s+(\d+)/m.exec(this.#procFile('status'))?.[1] ?? 0);
  }

  /** CPU time of the thread that serves. Only for a running process. */
  cpuMs(): number {
    const stat = this.#procFile('stat');
    const [user, system] = stat.slice(stat.lastIndexOf(')')).split(' ').slice(12);
    return tickMs * (Number(user) + Number(system));
  }

  /** Leaves out the native stack of an abort, which would displace its reason. */
  lastLines(): string {
    const lines = readFileSync(this.logPath, 'utf8')
      .split('\n')
      .filter((line) => line !== '' && !/^ ?\d+: 0x/.test(line));
    return lines
      .slice(-12)
      .map((line) => line.slice(0, 300))
      .join('\n');
  }

  #procFile(name: string): string {
    const pid = String(this.#child.pid);
    return readFileSync(join('/proc', pid, 'task', pid, name), 'utf8');
  }
}
