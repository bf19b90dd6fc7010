/**
 * A job is a program with all processes of its process group, and on Linux with all descendants that stay in its session, because `timeout`
 * and interactive shells begin groups of their own. None of them may run when the lock has ended. A job that gets no news of
 * renewals therefore receives SIGTERM and then SIGKILL while the lock is still held.
 *
 * A terminal serves one process group at a time. The job takes it from the group of the command, and if Ctrl-C then ends the job or
 * Ctrl-Z stops it, that group gets the same signal, so that a shell sees one job.
 */
import { constants } from 'node:os';
import { isatty } from 'node:tty';
import { descendantGroups } from '../../../nodejs/descendants.js';
import {
  adoptOrphans,
  changedChildren,
  ControllingTerminal,
  leaveGroup,
  signalGroup,
  spawnGroup,
  type ChildChange,
} from '../../../nodejs/job-control.js';
import { machineMs, type FromGuard, type JobStart } from './messages.js';

/** The parts of the time to live that are left at SIGTERM and at SIGKILL. A renewal is due when two thirds are left. */
const leftAtTermination = 1 / 4;
const leftAtKill = 1 / 10;

const { SIGINT, SIGTTIN, SIGTTOU } = constants.signals;
const endingSignals: readonly NodeJS.Signals[] = ['SIGTERM', 'SIGINT', 'SIGHUP', 'SIGQUIT'];

export class GuardedJob {
  heldUntilMs: number;
  readonly #ttlMs: number;
  /** The process group of `synod lock`. The guard leaves it, so that it survives what stops or kills that group. */
  readonly #commandGroup = leaveGroup();
  readonly #terminal = ControllingTerminal.open();
  /** The process group of the job, and the process id of its program. */
  readonly #group: number;
  /** Whether the job gets the terminal whenever the command has it. */
  #usesTerminal: boolean;
  /** That of the program, once it has ended. */
  #exitCode: number | undefined;
  #hasGotTermination = false;
  /** When the processes that have outlasted the program are killed, unless they may finish. */
  #killAtMs = Infinity;
  #hasExpired = false;

  /** Starts the program. @throws Error */
  constructor(
    { words, inherited, ttlMs, heldUntilMs }: JobStart,
    private readonly report: (message: FromGuard) => void,
  ) {
    this.#ttlMs = ttlMs;
    this.heldUntilMs = heldUntilMs;
    // A script or a pipeline shares the group of the command, and keeps the terminal until the job asks for it.
    this.#usesTerminal = this.#commandGroup === process.ppid && isatty(0) && isatty(1);
    adoptOrphans();
    this.#group = spawnGroup(words, inherited);
    report({ kind: 'started', group: this.#group });
    this.#continue();
  }

  /** Passes on a signal that the command has received. */
  signal(signal: NodeJS.Signals): void {
    if (signal === 'SIGCONT') this.#continue();
    else if (!endingSignals.includes(signal)) signalGroup(this.#group, signal);
    if (!endingSignals.includes(signal)) return;
    this.#signalAll(signal);
    // A stopped process handles no signal.
    this.#signalAll('SIGCONT');
    if (signal === 'SIGTERM') this.#hasGotTermination = true;
    if (this.#exitCode === undefined) return;
    // The work in the background is cut short, so the job has not succeeded.
    if (this.#exitCode === 0) this.#exitCode = 128 + constants.signals[signal];
    this.#endRest();
  }

  /** Many programs give up their cleanup at a second SIGTERM. */
  terminate(): void {
    if (!this.#hasGotTermination) this.signal('SIGTERM');
  }

  /** Handles the changes of the processes and the passing of time. Returns false once the end of the job is reported. */
  check(): boolean {
    for (const change of changedChildren()) {
      if (change.pid !== this.#group) continue;
      if (change.kind === 'stopped') this.#onStop(change.signal);
      else this.#onEnd(change);
    }
    if (this.#exitCode !== undefined && !this.#signalAll(0)) {
      this.#returnTerminal();
      this.report(this.#hasExpired ? { kind: 'expired' } : { kind: 'ended', exitCode: this.#exitCode });
      return false;
    }
    const nowMs = machineMs();
    const left = (this.heldUntilMs - nowMs) / this.#ttlMs;
    if (left <= leftAtKill || nowMs >= this.#killAtMs) this.#signalAll('SIGKILL');
    if (left <= leftAtTermination) {
      this.#hasExpired = true;
      this.terminate();
    }
    return true;
  }

  /** Returns false if no process is left. */
  #signalAll(signal: NodeJS.Signals | 0): boolean {
    const groups = descendantGroups(process.pid).add(this.#group);
    return [...groups].map((group) => signalGroup(group, signal)).includes(true);
  }

  #onEnd(change: ChildChange): void {
    this.#exitCode = change.kind === 'exited' ? change.code : 128 + change.signal;
    if (change.kind === 'killed' && change.signal === SIGINT && this.#returnTerminal())
      signalGroup(this.#commandGroup, 'SIGINT');
    if (change.kind === 'killed' || this.#hasGotTermination) {
      this.#endRest();
      return;
    }
    // What the program has started in the background is a part of its work, and may finish.
    this.#usesTerminal = false;
    this.#returnTerminal();
    if (this.#signalAll(0)) this.report({ kind: 'lingering' });
  }

  #onStop(signal: number): void {
    if (signal !== SIGTTIN && signal !== SIGTTOU) {
      if (this.#returnTerminal()) signalGroup(this.#commandGroup, 'SIGTSTP');
      return;
    }
    this.#usesTerminal = true;
    // The job can have asked just before it got the terminal.
    const hasTerminal = [this.#commandGroup, this.#group].some((from) =>
      this.#terminal?.pass(from, this.#group),
    );
    if (hasTerminal) signalGroup(this.#group, 'SIGCONT');
    else signalGroup(this.#commandGroup, 'SIGTTIN');
  }

  #continue(): void {
    if (this.#usesTerminal) this.#terminal?.pass(this.#commandGroup, this.#group);
    signalGroup(this.#group, 'SIGCONT');
  }

  #returnTerminal(): boolean {
    return this.#terminal?.pass(this.#group, this.#commandGroup) ?? false;
  }

  #endRest(): void {
    this.#killAtMs = Math.min(this.#killAtMs, machineMs() + this.#ttlMs);
    this.terminate();
  }
}
