import { spawn, type ChildProcess, type ChildProcessWithoutNullStreams } from 'node:child_process';
import { rmSync, mkdtempSync } from 'node:fs';
import { createServer } from 'node:net';
import { join } from 'node:path';
import { goProgram } from './programs.js';

/** Below the range from which Linux takes the ports of outgoing connections. */
const ports = { first: 20_000, count: 10_000 };

async function isFree(port: number): Promise<boolean> {
  const server = createServer();
  return await new Promise((resolve) => {
    server.once('error', () => resolve(false));
    server.listen(port, '127.0.0.1', () => server.close(() => resolve(true)));
  });
}

/** Owns the processes, files and ports of a run. `close` ends and removes all of them. */
export class Workspace {
  readonly directory: string;
  readonly #processes = new Set<ChildProcess>();
  #nextPort = ports.first + (process.pid % ports.count);

  constructor(parent: string) {
    this.directory = mkdtempSync(join(parent, 'synod-bench-'));
  }

  spawn(command: string, commandArguments: readonly string[]): ChildProcessWithoutNullStreams {
    const child = spawn(command, commandArguments);
    this.#processes.add(child);
    child.once('close', () => this.#processes.delete(child));
    return child;
  }

  /**
   * Starts a server. Its log is read, so that a full pipe cannot block it, and is printed if the server fails.
   * @param launcher the words of a program that replaces itself by the server, such as `nsenter`
   */
  serve(
    command: string,
    commandArguments: readonly string[],
    launcher: readonly string[] = [],
  ): ChildProcess {
    const [program = command, ...words] = [...launcher, command, ...commandArguments];
    const child = this.spawn(program, words);
    outputOf(child).catch((error: unknown) => {
      if (!child.killed) console.error(String(error));
    });
    return child;
  }

  async stopAll(): Promise<void> {
    await Promise.all([...this.#processes].map((child) => stop(child, 'SIGKILL')));
  }

  async freePorts(count: number): Promise<readonly number[]> {
    const found: number[] = [];
    for (let tried = 0; tried < ports.count && found.length < count; tried += 1) {
      const port = this.#nextPort;
      this.#nextPort = port + 1 < ports.first + ports.count ? port + 1 : ports.first;
      if (await isFree(port)) found.push(port);
    }
    if (found.length < count) throw new Error(`fewer than ${count} free ports on 127.0.0.1`);
    return found;
  }

  /** Returns the ports at which members must listen, so that their peers reach them at `advertised` with this round trip. */
  async portsBehind(
    advertised: readonly number[],
    roundTripMs: number | undefined,
  ): Promise<readonly number[]> {
    if (roundTripMs === undefined) return advertised;
    const behind = await this.freePorts(advertised.length);
    const pairs = advertised.flatMap((port, index) => [port, behind[index]]);
    this.serve(goProgram('delay'), [`${roundTripMs}ms`, ...pairs.map(String)]);
    return behind;
  }

  closeAtExit(): void {
    process.once('exit', () => this.close());
    process.once('SIGINT', () => process.exit(130));
    process.once('SIGTERM', () => process.exit(143));
  }

  /** Synchronous, so that it completes in a signal handler too. */
  close(): void {
    for (const child of this.#processes) child.kill('SIGKILL');
    rmSync(this.directory, { recursive: true, force: true, maxRetries: 10 });
  }
}

/** The standard output of a process. Rejects if it fails, with the end of its standard error. */
export async function outputOf(child: ChildProcessWithoutNullStreams): Promise<string> {
  const output = { stdout: '', stderr: '' };
  child.stdout.setEncoding('utf8').on('data', (text: string) => (output.stdout += text));
  child.stderr.setEncoding('utf8').on('data', (text: string) => (output.stderr += text));
  return await new Promise((resolve, reject) => {
    child.once('error', reject);
    child.once('close', (code, signal) => {
      if (code === 0) resolve(output.stdout);
      else
        reject(
          new Error(
            `${child.spawnfile}: ${signal ?? `exit code ${code ?? '?'}`}: ${output.stderr.slice(-500)}`,
          ),
        );
    });
  });
}

export const hasExited = (child: ChildProcess): boolean =>
  child.exitCode !== null || child.signalCode !== null;

export async function stop(child: ChildProcess, signal: 'SIGTERM' | 'SIGKILL'): Promise<void> {
  if (hasExited(child)) return;
  const ended = new Promise((resolve) => child.once('exit', resolve));
  child.kill(signal);
  const killer = setTimeout(() => child.kill('SIGKILL'), 5000);
  await ended;
  clearTimeout(killer);
}
