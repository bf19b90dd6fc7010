import type { CallStatus } from './call.js';
import { statusCode } from './status-code.js';

interface HoldingCall {
  cancel(status: CallStatus): void;
}

const evicted: CallStatus = {
  code: statusCode.resourceExhausted,
  message: 'too much incomplete request data at this server',
};

/**
 * Bounds the incomplete and paused requests of all connections. The calls that have received nothing for longest give way, so a client
 * that stalls cannot keep others from sending.
 */
export class HeldRequests {
  readonly #calls = new Map<HoldingCall, number>();
  #bytes = 0;

  constructor(private readonly limitBytes: number) {}

  /** Records that a call has made progress, and what it holds now. */
  set(call: HoldingCall, bytes: number): void {
    this.delete(call);
    if (bytes === 0) return;
    this.#bytes += bytes;
    if (this.#bytes > this.limitBytes) this.#evict();
    this.#calls.set(call, bytes);
  }

  delete(call: HoldingCall): void {
    this.#bytes -= this.#calls.get(call) ?? 0;
    this.#calls.delete(call);
  }

  #evict(): void {
    for (const oldest of this.#calls.keys()) {
      if (this.#bytes <= this.limitBytes) return;
      this.delete(oldest);
      oldest.cancel(evicted);
    }
  }
}
