import { CallError, type CallReason } from '../../rpc/call-error.js';
import type { CancelSignal } from '../../runtime/cancellation.js';
import type { Clock } from '../../runtime/clock.js';

const pauseMs = 500;
/** Every step gets this many attempts, even if it may not persist or is beyond the limit of memory. */
const shortAttempts = 3;
/** Estimated memory of a step without its keys and its value. */
const overheadBytes = 2048;

const passingReasons: ReadonlySet<CallReason> = new Set([
  'NOT_PROPOSED',
  'OUTCOME_UNKNOWN',
  'QUEUE_FULL',
  'REPLIES_FULL',
  'DISK_FULL',
  'RIGHTS_CHANGED',
]);

/** Every other error is final. A frozen store is `UNAVAILABLE`, and can be thawed. */
const isPassing = (error: unknown): boolean =>
  error instanceof CallError && (passingReasons.has(error.reason) || error.code === 'UNAVAILABLE');

export interface CleanupStep<Result> {
  /** Of the keys and the value that the step keeps in memory. */
  readonly bytes: number;
  /** Must be safe to repeat. */
  readonly attempt: () => Promise<Result>;
  /** Is asked before each attempt that follows the first few. */
  readonly mayPersist: () => Promise<boolean>;
}

/**
 * Repeats the steps that clean up after the failed calls of locks. An abandoned key blocks its lock for as long as the client renews its
 * lease, so a step can outlast an outage of any length.
 */
export class LockCleanup {
  #usedBytes = 0;

  /** @param closing aborts when the server closes */
  constructor(
    private readonly clock: Clock,
    private readonly closing: CancelSignal,
    private readonly limitBytes: number,
  ) {}

  /** Resolves with undefined if the step was refused or given up. */
  async run<Result>(step: CleanupStep<Result>): Promise<Result | undefined> {
    // The encoded request holds a second copy.
    const bytes = overheadBytes + 2 * step.bytes;
    const hasRoom = this.#usedBytes === 0 || this.#usedBytes + bytes <= this.limitBytes;
    if (!hasRoom) return this.#repeat({ ...step, mayPersist: () => Promise.resolve(false) });
    this.#usedBytes += bytes;
    try {
      return await this.#repeat(step);
    } finally {
      this.#usedBytes -= bytes;
    }
  }

  async #repeat<Result>({ attempt, mayPersist }: CleanupStep<Result>): Promise<Result | undefined> {
    for (let count = 1; !this.closing.aborted; count += 1) {
      if (count > shortAttempts && !(await mayPersist())) break;
      try {
        return await attempt();
      } catch (error) {
        if (!isPassing(error)) break;
      }
      await this.clock.sleep(pauseMs, this.closing);
    }
    return undefined;
  }
}
