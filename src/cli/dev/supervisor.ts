import type { ProcessState } from '../../page/protocol.js';
import type { Clock } from '../../runtime/clock.js';
import { diskFullRemedy, exitCodes } from '../errors.js';
import type { DevMessage } from '../serve/ipc.js';
import { whenAborted } from '../terminal.js';

/** An exit is early if it comes this soon after the start. */
export const earlyExitMs = 10_000;
/** An uptime that resets the backoff. */
const stableRunMs = 30_000;
/** The number of early exits after which a process is not restarted. */
export const earlyExitLimit = 5;

const firstDelayMs = 500;
const maximumDelayMs = 10_000;

export interface RestartBackoff {
  readonly nextDelayMs: number;
  readonly earlyExits: number;
}

export const initialBackoff: RestartBackoff = { nextDelayMs: firstDelayMs, earlyExits: 0 };

export type RestartDecision =
  | { readonly kind: 'restart'; readonly delayMs: number; readonly backoff: RestartBackoff }
  | { readonly kind: 'stop' };

/** Decides about a restart after an uptime of `uptimeMs`. */
export function decideRestart(backoff: RestartBackoff, uptimeMs: number): RestartDecision {
  const current = uptimeMs >= stableRunMs ? initialBackoff : backoff;
  const earlyExits = current.earlyExits + (uptimeMs < earlyExitMs ? 1 : 0);
  if (earlyExits >= earlyExitLimit) return { kind: 'stop' };
  const delayMs = current.nextDelayMs;
  return {
    kind: 'restart',
    delayMs,
    backoff: { nextDelayMs: Math.min(maximumDelayMs, 2 * delayMs), earlyExits },
  };
}

export interface ProcessExit {
  /** `killed by SIGKILL` or `exited with code 70`. */
  readonly description: string;
  /** Undefined if a signal ended the process. */
  readonly exitCode: number | undefined;
  /** The error reported by the process, on one line. */
  readonly reason: string | undefined;
}

export type ProcessSignal = 'SIGTERM' | 'SIGKILL' | 'SIGSTOP' | 'SIGCONT';

/** A single run of a supervised process. */
export interface ProcessRun {
  /** 0 if the process could not be spawned. */
  readonly pid: number;
  /** Resolves with true once the process listens, or with false if it exits before. */
  readonly listening: Promise<boolean>;
  readonly exited: Promise<ProcessExit>;
  /** Has no effect after the exit. */
  signal(signal: ProcessSignal): void;
  send(message: DevMessage): void;
}

/** The action after an unexpected exit. */
export type NextAction =
  | { readonly kind: 'restart'; readonly delayMs: number }
  /** The process was killed on request, and stays down until `resume`. */
  | { readonly kind: 'wait' }
  /** The process lost state that its peers depend on (R1, R16). */
  | { readonly kind: 'state-lost' }
  /** According to the exit code a restart would fail again. */
  | { readonly kind: 'permanent-failure' }
  | { readonly kind: 'too-many-exits' };

export interface SupervisionOptions {
  /** For log messages: `replica 1`. */
  readonly name: string;
  readonly address: string;
  /** Whether the process may restart after an exit (R1, R16). */
  readonly mayRestart: boolean;
  readonly start: () => ProcessRun;
  readonly clock: Pick<Clock, 'now' | 'sleep'>;
  /** Called after each unexpected exit, except if the first run fails to start. */
  readonly onExit: (process: SupervisedProcess, exit: ProcessExit, action: NextAction) => void;
  /** Called once a restarted process listens. */
  readonly onRestarted: (process: SupervisedProcess) => void;
}

const permanentCodes: readonly (number | undefined)[] = [
  exitCodes.storage,
  exitCodes.directory,
  exitCodes.removed,
];

/** Restarts a process after unexpected exits, with exponential backoff. */
export class SupervisedProcess {
  readonly name: string;
  readonly address: string;
  /**
   * The exit of the first run if it never listened. Undefined for a storage failure or a removal, which `onExit` reports, because the
   * cluster can run without this replica. A full disk is no such failure, because all replicas share it.
   */
  readonly startFailure: Promise<ProcessExit | undefined>;
  /** Resolves after the last exit, when no restart follows. */
  readonly stopped: Promise<void>;
  readonly #options: SupervisionOptions;
  readonly #stopping = new AbortController();
  #run: ProcessRun;
  #running = true;
  #state: ProcessState = 'running';
  /** Exists from `kill` until the next run. Aborts at `resume`. */
  #hold: AbortController | undefined;
  #configuration: DevMessage | undefined;

  constructor(options: SupervisionOptions) {
    this.name = options.name;
    this.address = options.address;
    this.#options = options;
    const first = options.start();
    this.#run = first;
    this.startFailure = this.#startFailureOf(first);
    this.stopped = this.#supervise().then(() => {
      this.#state = 'ended';
    });
  }

  get pid(): number {
    return this.#run.pid;
  }

  get running(): boolean {
    return this.#running;
  }

  /** Stays `running` between an unexpected exit and the restart. */
  get state(): ProcessState {
    return this.#state;
  }

  /** Kills the process, and keeps it down until `resume`. Like `pause` and `resume`, returns whether it had an effect. */
  kill(): boolean {
    if (!this.#running || this.#state === 'killed') return false;
    this.#state = 'killed';
    this.#hold = new AbortController();
    this.#run.signal('SIGKILL');
    return true;
  }

  pause(): boolean {
    if (!this.#running || this.#hold !== undefined || this.#state === 'paused') return false;
    this.#state = 'paused';
    this.#run.signal('SIGSTOP');
    return true;
  }

  /** Undoes `kill` or `pause`. */
  resume(): boolean {
    if (this.#state !== 'killed' && this.#state !== 'paused') return false;
    if (this.#state === 'paused') this.#run.signal('SIGCONT');
    this.#state = this.#state === 'paused' ? 'running' : 'starting';
    this.#hold?.abort();
    return true;
  }

  /** Sends a message to this run and to all later ones. */
  configure(message: DevMessage): void {
    this.#configuration = message;
    this.#run.send(message);
  }

  /** Signals the process and disables restarts. */
  stop(signal: 'SIGTERM' | 'SIGKILL'): void {
    this.#stopping.abort();
    this.resume();
    if (this.#running) this.#run.signal(signal);
  }

  #isStopping(): boolean {
    return this.#stopping.signal.aborted;
  }

  async #startFailureOf(first: ProcessRun): Promise<ProcessExit | undefined> {
    if (await first.listening) return undefined;
    const exit = await first.exited;
    if (exit.reason?.endsWith(diskFullRemedy) === true) return exit;
    return exit.exitCode === exitCodes.storage || exit.exitCode === exitCodes.removed ? undefined : exit;
  }

  async #supervise(): Promise<void> {
    const { clock, start, onExit, onRestarted } = this.#options;
    let startedAtMs = clock.now();
    let backoff = initialBackoff;
    const first = this.#run;
    for (;;) {
      const exit = await this.#run.exited;
      this.#running = false;
      if (this.#run === first && (await this.startFailure) !== undefined) return;
      if (this.#isStopping()) return;
      const [action, nextBackoff] = this.#actionAfter(exit, backoff, clock.now() - startedAtMs);
      backoff = nextBackoff;
      onExit(this, exit, action);
      if (action.kind === 'restart') await clock.sleep(action.delayMs, this.#stopping.signal);
      else if (action.kind === 'wait' && this.#hold !== undefined) await whenAborted(this.#hold.signal);
      else return;
      if (this.#isStopping()) return;
      startedAtMs = clock.now();
      const next = start();
      this.#run = next;
      this.#running = true;
      this.#state = 'starting';
      this.#hold = undefined;
      if (this.#configuration !== undefined) next.send(this.#configuration);
      void next.listening.then((listens) => {
        if (listens && this.#state === 'starting') this.#state = 'running';
        if (listens && !this.#isStopping()) onRestarted(this);
      });
    }
  }

  #actionAfter(exit: ProcessExit, backoff: RestartBackoff, uptimeMs: number): [NextAction, RestartBackoff] {
    if (!this.#options.mayRestart) return [{ kind: 'state-lost' }, backoff];
    if (this.#hold !== undefined) return [{ kind: 'wait' }, backoff];
    if (permanentCodes.includes(exit.exitCode)) return [{ kind: 'permanent-failure' }, backoff];
    const decision = decideRestart(backoff, uptimeMs);
    if (decision.kind === 'stop') return [{ kind: 'too-many-exits' }, backoff];
    return [{ kind: 'restart', delayMs: decision.delayMs }, decision.backoff];
  }
}
