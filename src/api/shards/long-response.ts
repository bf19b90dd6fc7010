import type { MessageInParts } from '../../grpc-server/call.js';
import { CallError } from '../../rpc/call-error.js';
import type { Cancellation } from '../../runtime/cancellation.js';
import type { Clock } from '../../runtime/clock.js';
import { TimeSlices } from '../../runtime/time-slices.js';

export const chunkBytes = 1024 * 1024;

/** A response that stays with the replica that has executed the call, and is encoded as it is read. */
export interface LongResponse {
  readonly length: number;
  /** False if that replica had no room for it, so that only its length is known. */
  readonly isHeld: boolean;
  /** Returns the next `chunkBytes`, or the rest. Calls must not overlap. */
  read(): Promise<Buffer>;
  /** Must be called in the end. */
  close(): void;
}

/** Retry policies of gRPC would repeat UNAVAILABLE. */
export const responseLost = (problem: string): CallError =>
  new CallError({
    code: 'DEADLINE_EXCEEDED',
    reason: 'OUTCOME_UNKNOWN',
    message: `outcome unknown: ${problem}`,
  });

/** A long response at the replica that has executed the call. */
export class LocalResponse implements LongResponse {
  readonly length: number;
  readonly isHeld = true;
  readonly #parts: Iterator<Uint8Array>;
  #unread: Uint8Array = new Uint8Array(0);
  #restBytes: number;

  /** @param call is aborted by `close`, which frees the memory of the request */
  constructor(
    response: Uint8Array | MessageInParts,
    private readonly call: Cancellation,
    private readonly clock: Clock,
  ) {
    this.length = response.length;
    this.#restBytes = response.length;
    this.#parts = (response instanceof Uint8Array ? [response] : response.parts)[Symbol.iterator]();
  }

  async read(): Promise<Buffer> {
    const chunk = Buffer.allocUnsafe(Math.min(chunkBytes, this.#restBytes));
    const slices = new TimeSlices(this.clock);
    for (let position = 0; position < chunk.length;) {
      if (this.call.aborted) throw responseLost('the response was dropped');
      const part = this.#unread.length > 0 ? this.#unread : this.#nextPart();
      const taken = part.subarray(0, chunk.length - position);
      chunk.set(taken, position);
      position += taken.length;
      this.#unread = part.subarray(taken.length);
      if (part.length === 0 || slices.isOver(taken.length)) await slices.pause();
    }
    this.#restBytes -= chunk.length;
    if (this.#restBytes === 0) this.close();
    return chunk;
  }

  close(): void {
    this.#parts.return?.();
    this.call.abort();
  }

  #nextPart(): Uint8Array {
    const part = this.#parts.next();
    if (part.done === true) throw new Error('a response is shorter than its length');
    return part.value;
  }
}
