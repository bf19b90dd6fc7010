import { toCallError, type CallReason } from '../../rpc/call-error.js';
import type { CancelSignal } from '../../runtime/cancellation.js';
import type { Clock } from '../../runtime/clock.js';
import { ampleMemory } from '../../runtime/memory-plan.js';
import { internalCall } from '../call/call.js';
import { toEtcdError } from './errors.js';
import type { Changed, ClaimChange, LockKeys } from './lock-keys.js';

const pauseMs = 500;
/** Every change gets this many attempts, also beyond `cleanupLimitBytes`. */
const shortAttempts = 3;
export const cleanupLimitBytes = ampleMemory.bytesFor('lockCleanup');
/** Estimated memory of a change without its key and value. */
const overheadBytes = 1024;

/** After one of these, the change has not executed and never will. */
const finalReasons: ReadonlySet<CallReason> = new Set(['LEASE_NOT_FOUND', 'QUOTA_EXCEEDED']);

/**
 * Makes the changes that clean up after the failed calls of locks. An abandoned key blocks its lock for as long as the client renews its
 * lease, so a change is repeated through an outage of any length.
 */
export class LockCleanup {
  /** The memory of the changes that are repeated until they have an outcome. */
  #persistentBytes = 0;

  /** @param closing aborts when the server closes */
  constructor(
    private readonly keys: Pick<LockKeys, 'change'>,
    private readonly clock: Clock,
    private readonly closing: CancelSignal,
  ) {}

  /** Resolves with undefined if the store has refused the change, too many changes are pending, or the server closes. */
  async change(change: ClaimChange, requestId?: string): Promise<Changed | undefined> {
    const bytes = overheadBytes + change.key.length + (change.put?.value?.length ?? 0);
    if (this.#persistentBytes + bytes > cleanupLimitBytes)
      return this.#repeat(change, requestId, shortAttempts);
    this.#persistentBytes += bytes;
    try {
      return await this.#repeat(change, requestId, Infinity);
    } finally {
      this.#persistentBytes -= bytes;
    }
  }

  async #repeat(
    change: ClaimChange,
    requestId: string | undefined,
    attempts: number,
  ): Promise<Changed | undefined> {
    const call = { ...internalCall(), signal: this.closing, requestId };
    for (let attempt = 1; attempt <= attempts && !this.closing.aborted; attempt += 1) {
      try {
        return await this.keys.change(change, call);
      } catch (error) {
        if (finalReasons.has(toCallError(toEtcdError(error)).reason)) return undefined;
        await this.clock.sleep(pauseMs, this.closing);
      }
    }
    return undefined;
  }
}
