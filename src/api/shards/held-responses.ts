/**
 * A long response stays at its owner until the sender of the call has memory for it. That memory also limits the responses that are being
 * fetched, so only those that wait for their first pull are counted here.
 */
import { GroupCall_Hold as Hold } from '../../../gen/synod/group/v1/group.js';
import type { MessageInParts } from '../../grpc-server/call.js';
import type { Cancellation } from '../../runtime/cancellation.js';
import { EvictingPool } from '../../runtime/evicting-pool.js';
import type { MemoryPlan } from '../../runtime/memory-plan.js';

/** What a response that is not encoded yet can hold outside the memory that requests share. */
const unencodedBytes = 256 * 1024;

/** Encodes the response to a write at once if that takes less room, so that fewer are dropped. */
export function smallerForm(response: Uint8Array | MessageInParts): Uint8Array | MessageInParts {
  if (response instanceof Uint8Array || response.length > unencodedBytes) return response;
  return Buffer.concat([...response.parts]);
}

const abort = (call: Cancellation): void => call.abort();

export class HeldResponses {
  readonly #reads: EvictingPool<Cancellation>;
  readonly #writes: EvictingPool<Cancellation>;

  constructor(plan: MemoryPlan) {
    this.#reads = new EvictingPool(plan.bytesFor('unfetchedReads'), abort);
    this.#writes = new EvictingPool(plan.bytesFor('unfetchedWrites'), abort);
  }

  /** Returns false for a read that must be repeated. A write cannot be, so it aborts those whose clients have not read for longest. */
  admit(call: Cancellation, hold: Hold, response: Uint8Array | MessageInParts): boolean {
    const bytes = response instanceof Uint8Array ? response.length : unencodedBytes;
    if (hold === Hold.RESERVED) return true;
    const pool = hold === Hold.READ ? this.#reads : this.#writes;
    if (hold === Hold.READ && pool.usedBytes + bytes > pool.limitBytes) return false;
    pool.set(call, bytes);
    call.addEventListener('abort', () => pool.delete(call));
    return true;
  }

  onPull(call: Cancellation): void {
    this.#reads.delete(call);
    this.#writes.delete(call);
  }
}
