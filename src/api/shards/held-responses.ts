/**
 * A long response stays at its owner until the sender of the call has memory for it. That memory also limits the responses that are being
 * fetched, so only those that wait for their first pull are counted here.
 */
import { GroupCall_Hold as Hold } from '../../../gen/synod/group/v1/group.js';
import type { MessageInParts } from '../../grpc-server/call.js';
import type { Cancellation } from '../../runtime/cancellation.js';

const limitBytes = { reads: 16 * 2 ** 20, writes: 128 * 2 ** 20 } as const;
/** What a response that is not encoded yet can hold outside the memory that requests share. */
const unencodedBytes = 256 * 1024;

/** Encodes the response to a write at once if that takes less room, so that fewer are dropped. */
export function smallerForm(response: Uint8Array | MessageInParts): Uint8Array | MessageInParts {
  if (response instanceof Uint8Array || response.length > unencodedBytes) return response;
  return Buffer.concat([...response.parts]);
}

/** The calls of one kind with their sizes, the oldest first. */
class Waiting {
  readonly calls = new Map<Cancellation, number>();
  bytes = 0;

  add(call: Cancellation, bytes: number): void {
    this.calls.set(call, bytes);
    this.bytes += bytes;
    call.addEventListener('abort', () => this.delete(call));
  }

  delete(call: Cancellation): void {
    this.bytes -= this.calls.get(call) ?? 0;
    this.calls.delete(call);
  }
}

export class HeldResponses {
  readonly #reads = new Waiting();
  readonly #writes = new Waiting();

  /** Returns false for a read that must be repeated. A write cannot be, so it aborts those whose clients have not read for longest. */
  admit(call: Cancellation, hold: Hold, response: Uint8Array | MessageInParts): boolean {
    const bytes = response instanceof Uint8Array ? response.length : unencodedBytes;
    if (hold === Hold.RESERVED) return true;
    if (hold === Hold.READ) {
      if (this.#reads.bytes + bytes > limitBytes.reads) return false;
      this.#reads.add(call, bytes);
      return true;
    }
    for (const oldest of this.#writes.calls.keys()) {
      if (this.#writes.bytes + bytes <= limitBytes.writes) break;
      oldest.abort();
    }
    this.#writes.add(call, bytes);
    return true;
  }

  onPull(call: Cancellation): void {
    this.#reads.delete(call);
    this.#writes.delete(call);
  }
}
