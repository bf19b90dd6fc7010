import { spawn, type ChildProcess } from 'node:child_process';
import { fileURLToPath } from 'node:url';
import { parseServerMessage, type DevMessage } from '../serve/ipc.js';
import type { ProcessExit, ProcessRun, ProcessSignal } from './supervisor.js';

const commandPath = fileURLToPath(new URL('../main.js', import.meta.url));

/** Resumes a paused process when this one exits, even by SIGKILL. It would otherwise keep its ports and its directory for ever. */
const resumeAfterExit = (pid: number): ChildProcess =>
  spawn('sh', ['-c', `read line; kill -CONT ${pid}`], {
    detached: true,
    stdio: ['pipe', 'ignore', 'ignore'],
  }).on('error', () => undefined);

/** Runs a replica or the view service in a child process, which exits when the IPC channel closes. */
export class ServerProcess implements ProcessRun {
  readonly listening: Promise<boolean>;
  readonly exited: Promise<ProcessExit>;
  /** The id of the replica, once it listens. */
  id: number | undefined;
  #reason: string | undefined;
  #pauseGuard: ChildProcess | undefined;
  readonly #child: ChildProcess;

  /** @param commandLine `serve` or `viewd` with its flags */
  constructor(commandLine: readonly string[]) {
    // Detached, so that Ctrl-C reaches only this process, which then stops the child.
    this.#child = spawn(process.execPath, [commandPath, ...commandLine], {
      detached: true,
      env: { ...process.env, SYNOD_PARENT: 'dev' },
      stdio: ['ignore', 'ignore', 'inherit', 'ipc'],
    });
    this.exited = this.#waitForExit();
    this.listening = this.#waitUntilListening();
  }

  get pid(): number {
    return this.#child.pid ?? 0;
  }

  signal(signal: ProcessSignal): void {
    this.#pauseGuard?.kill();
    if (this.#child.kill(signal) && signal === 'SIGSTOP') this.#pauseGuard = resumeAfterExit(this.pid);
  }

  send(message: DevMessage): void {
    this.#child.send(message, () => undefined);
  }

  #waitForExit(): Promise<ProcessExit> {
    return new Promise((resolve) => {
      const end = (description: string, exitCode?: number) =>
        resolve({ description, exitCode, reason: this.#reason });
      // `exit` may come before the last IPC message.
      this.#child.once('close', (code, signal) => {
        this.#pauseGuard?.kill();
        if (signal === null) end(`exited with code ${code ?? 'unknown'}`, code ?? undefined);
        else end(`killed by ${signal}`);
      });
      this.#child.once('error', (error) => {
        if (this.#child.pid === undefined) end(`failed to start: ${error.message}`);
      });
    });
  }

  #waitUntilListening(): Promise<boolean> {
    return new Promise((resolve) => {
      this.#child.on('message', (value) => {
        const message = parseServerMessage(value);
        if (message?.kind === 'listening') {
          this.id = message.id;
          resolve(true);
        }
        if (message?.kind === 'failed') this.#reason = message.message;
      });
      void this.exited.then(() => resolve(false));
    });
  }
}
