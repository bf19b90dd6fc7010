const windowMs = 10_000;
const eventsPerWindow = 5;

interface Window {
  endMs: number;
  events: number;
}

/** Limits how often each event is logged, because clients and peers can cause some events as often as they like. */
export class EventLimit {
  readonly #windows = new Map<string, Window>();

  constructor(private readonly nowMs: () => number) {}

  /** Returns undefined if the event must not be logged, else fields for its line: how many were skipped before it. */
  admit(event: string): { readonly skipped?: number } | undefined {
    const nowMs = this.nowMs();
    const window = this.#windows.get(event);
    if (window !== undefined && nowMs < window.endMs) {
      window.events += 1;
      return window.events <= eventsPerWindow ? {} : undefined;
    }
    this.#windows.set(event, { endMs: nowMs + windowMs, events: 1 });
    const skipped = (window?.events ?? 0) - eventsPerWindow;
    return skipped > 0 ? { skipped } : {};
  }
}
