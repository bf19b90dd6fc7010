/** An event scheduled for one moment of simulated time. */
export interface SimulatedEvent {
  atMs: number;
  /** Breaks ties: events of one moment run in the order they were scheduled. */
  order: number;
  readonly run: () => void;
  isCancelled: boolean;
}

const isBefore = (one: SimulatedEvent, other: SimulatedEvent): boolean =>
  one.atMs < other.atMs || (one.atMs === other.atMs && one.order < other.order);

/** Priority queue of events: a binary heap ordered by time, then by `order`. */
export class EventQueue {
  readonly #heap: SimulatedEvent[] = [];

  get size(): number {
    return this.#heap.length;
  }

  add(event: SimulatedEvent): void {
    const heap = this.#heap;
    let at = heap.length;
    while (at > 0) {
      const above = (at - 1) >> 1;
      const parent = heap[above];
      if (parent === undefined || isBefore(parent, event)) break;
      heap[at] = parent;
      at = above;
    }
    heap[at] = event;
  }

  /** Returns the next event that is not cancelled, without removing it. */
  peek(): SimulatedEvent | undefined {
    while (this.#heap[0]?.isCancelled === true) this.#takeFirst();
    return this.#heap[0];
  }

  /** Removes and returns the next event that is not cancelled. */
  take(): SimulatedEvent | undefined {
    return this.peek() && this.#takeFirst();
  }

  #takeFirst(): SimulatedEvent | undefined {
    const heap = this.#heap;
    const first = heap[0];
    const last = heap.pop();
    if (last === undefined || last === first) return first;
    let at = 0;
    for (let below = 1; below < heap.length; below = 2 * at + 1) {
      const left = heap[below];
      const right = heap[below + 1];
      if (left !== undefined && right !== undefined && isBefore(right, left)) below += 1;
      const child = heap[below];
      if (child === undefined || isBefore(last, child)) break;
      heap[at] = child;
      at = below;
    }
    heap[at] = last;
    return first;
  }
}

/**
 * Resolves after all pending promise callbacks have run: Node.js runs ticks queued from a promise callback once the
 * microtask queue is empty. A round of the event loop would cost more than most events.
 */
const promisesSettled = (): Promise<true> => new Promise((resolve) => process.nextTick(resolve, true));

/** Simulated clock. Time advances only from one event to the next. */
export class VirtualTime {
  readonly #queue = new EventQueue();
  #nowMs = 0;
  #order = 0;
  #steps = 0;

  get nowMs(): number {
    return this.#nowMs;
  }

  /** Number of events run so far. */
  get steps(): number {
    return this.#steps;
  }

  /** Schedules a callback at this time, or now if the time has passed. */
  schedule(atMs: number, run: () => void): SimulatedEvent {
    const event = { atMs: Math.max(atMs, this.#nowMs), order: this.#nextOrder(), run, isCancelled: false };
    this.#queue.add(event);
    return event;
  }

  /** Runs the next event and all promise callbacks that follow from it. Returns false if there is no event. */
  step(): Promise<boolean> {
    const event = this.#queue.take();
    if (event === undefined) return Promise.resolve(false);
    this.#nowMs = event.atMs;
    this.#steps += 1;
    event.run();
    return promisesSettled();
  }

  #nextOrder(): number {
    this.#order += 1;
    return this.#order;
  }
}
