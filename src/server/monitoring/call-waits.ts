interface Waits {
  /** Of the waits that have ended. */
  endedMs: number;
  /** Of the wait in progress. */
  startMs: number | undefined;
}

const totalMsOf = ({ endedMs, startMs }: Waits): number =>
  startMs === undefined ? endedMs : endedMs + performance.now() - startMs;

/** Adds up the time for which each call has waited by design; see `untimed`. */
export class CallWaits {
  readonly #byCall = new WeakMap<object, Waits>();

  /** Returns a function that ends the wait. */
  begin(call: object): () => void {
    const waits: Waits = { endedMs: this.totalMs(call), startMs: performance.now() };
    this.#byCall.set(call, waits);
    return () => {
      waits.endedMs = totalMsOf(waits);
      waits.startMs = undefined;
    };
  }

  /** Includes a wait in progress, because a call ends at once when its client gives up. */
  totalMs(call: object): number {
    const waits = this.#byCall.get(call);
    return waits === undefined ? 0 : totalMsOf(waits);
  }
}
