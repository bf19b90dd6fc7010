/** The part of `AbortSignal` that cancels calls and waits. */
export interface CancelSignal {
  readonly aborted: boolean;
  /** Calls `listener` once when the signal aborts. Does nothing if it has already aborted. */
  addEventListener(type: 'abort', listener: () => void): void;
  removeEventListener(type: 'abort', listener: () => void): void;
}

/**
 * A signal that any number of calls can share. Node.js searches all listeners of an `AbortSignal` whenever one is added or
 * removed; here this costs the same however many there are.
 */
export class Cancellation implements CancelSignal {
  #aborted = false;
  /** Most signals never have another listener, and need no set. */
  #first: (() => void) | undefined;
  #listeners: Set<() => void> | undefined;

  get aborted(): boolean {
    return this.#aborted;
  }

  addEventListener(_type: 'abort', listener: () => void): void {
    if (this.#aborted || listener === this.#first) return;
    if (this.#first === undefined && this.#listeners === undefined) this.#first = listener;
    else (this.#listeners ??= new Set()).add(listener);
  }

  removeEventListener(_type: 'abort', listener: () => void): void {
    if (listener === this.#first) this.#first = undefined;
    else this.#listeners?.delete(listener);
  }

  /** Calls the listeners in the order in which they were added. */
  abort(): void {
    if (this.#aborted) return;
    this.#aborted = true;
    this.#first?.();
    this.#first = undefined;
    // A listener may remove another one, which is then not called.
    for (const listener of this.#listeners ?? []) listener();
    this.#listeners = undefined;
  }
}
