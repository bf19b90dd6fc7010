import type { CancelSignal } from '../../runtime/cancellation.js';
import type { Change } from '../store/requests.js';

/**
 * The changes of a mirror that one reader has not taken yet. Those of one key are merged, so a slow reader costs at most one change
 * for each key that it has seen or that exists.
 */
export class ChangeFeed implements AsyncIterableIterator<Change> {
  readonly #unread = new Map<string, Change>();
  /** Kept between reads, because a new iterator would pass over all deleted items again. */
  #cursor: Iterator<[string, Change], undefined> | undefined;
  readonly #waiting: (() => void)[] = [];
  #isEnded = false;

  constructor(
    private readonly onEnd: () => void,
    private readonly signal: CancelSignal | undefined,
  ) {
    signal?.addEventListener('abort', this.end);
  }

  add(name: string, change: Change): void {
    const { previous } = this.#unread.get(name) ?? change;
    // An idle iterator would retain every table that the map has outgrown.
    this.#cursor = undefined;
    if (change.kind === 'delete' && previous === undefined) this.#unread.delete(name);
    else this.#unread.set(name, { ...change, previous });
    this.#wake();
  }

  readonly end = (): void => {
    this.#isEnded = true;
    this.#unread.clear();
    this.signal?.removeEventListener('abort', this.end);
    this.onEnd();
    this.#wake();
  };

  async next(): Promise<IteratorResult<Change>> {
    while (!this.#isEnded) {
      this.#cursor ??= this.#unread.entries();
      const { done, value } = this.#cursor.next();
      if (!done) {
        const [name, change] = value;
        this.#unread.delete(name);
        return { done: false, value: change };
      }
      await new Promise<void>((resolve) => this.#waiting.push(resolve));
    }
    return { done: true, value: undefined };
  }

  return(): Promise<IteratorResult<Change>> {
    this.end();
    return this.next();
  }

  [Symbol.asyncIterator](): this {
    return this;
  }

  #wake(): void {
    for (const resolve of this.#waiting.splice(0)) resolve();
  }
}
