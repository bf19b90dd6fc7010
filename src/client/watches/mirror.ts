/**
 * A mirror lists its keys, and then applies the changes of one watch stream. When that stream ends, it lists them again instead of
 * resuming: a restored etcd has the same cluster id and issues the same revisions again, so only the keys themselves show a restore.
 * The list is read after the stream has opened, so that no restore can fall between the two without ending the stream.
 */
import { isAborted, shareable, withDeadline } from '../../runtime/abort.js';
import * as check from '../arguments.js';
import { ChangeFeed } from './change-feed.js';
import { ClerkError } from '../errors.js';
import type { CallLimits } from '../calls/retry-loop.js';
import type { StoreClient } from '../store/client.js';
import type { Change, Entry, Keys } from '../store/requests.js';
import { isHistoryLost } from './watched-cluster.js';

/** The pause before the next list doubles while streams end early, because a list can be expensive. */
const shortestPauseMs = 50;
const longestPauseMs = 5000;

/** The key in the map. Bytes above 127 of a key that is not UTF-8 become lone surrogates, so that no two keys share a name. */
function nameOf({ key, binaryKey }: Pick<Entry, 'key' | 'binaryKey'>): string {
  if (binaryKey === undefined) return key;
  return Array.from(binaryKey, (byte) => String.fromCharCode(byte < 0x80 ? byte : 0xdc00 + byte)).join('');
}

/** After a restore, equal revisions do not imply equal values. */
const isSame = (one: Entry, other: Entry): boolean =>
  one.revision === other.revision &&
  one.createRevision === other.createRevision &&
  one.version === other.version &&
  one.leaseId === other.leaseId &&
  Buffer.compare(one.bytes, other.bytes) === 0;

/** A local copy of a range of keys, which follows the store until it is closed. It never shows a part of a transaction. */
export class Mirror {
  readonly #store: StoreClient;
  readonly #keys: Keys;
  readonly #entries = new Map<string, Entry>();
  readonly #feeds = new Set<ChangeFeed>();
  readonly #closing = new AbortController();
  #revision = 0;
  #isConnected = false;
  #error: Error | undefined;

  private constructor(store: StoreClient, keys: Keys) {
    this.#store = store;
    this.#keys = keys;
  }

  /** Resolves when the keys are loaded. The limits apply only until then. @throws ClerkError */
  static async open(
    store: StoreClient,
    keys: Keys,
    { timeoutMs = store.options.timeoutMs, signal }: CallLimits = {},
  ): Promise<Mirror> {
    const { clock, closing, retryLoop } = store.options;
    const mirror = new Mirror(store, keys);
    closing.addEventListener('abort', mirror.#close);
    const notLoaded = (kind: 'aborted' | 'timed-out') => retryLoop.incompleteCallError(kind, 'no');
    const loaded = new Promise<void>((resolve, reject) => {
      mirror.#run(resolve, reject).then(() => reject(notLoaded('aborted')), reject);
    });
    try {
      const deadlineMs = clock.now() + timeoutMs;
      await withDeadline(loaded, { clock, deadlineMs, signal: signal && shareable(signal) }, notLoaded);
      return mirror;
    } catch (error) {
      mirror.#close();
      throw error;
    }
  }

  /** The entries are those of the store at this revision. It can decrease after a restore. */
  get revision(): number {
    return this.#revision;
  }

  /** False while the mirror recovers, and after it is closed. It then keeps its last entries. */
  get connected(): boolean {
    return this.#isConnected;
  }

  /** Why the last attempt to recover has failed, for instance for lack of permission. Undefined while the mirror is connected. */
  get error(): Error | undefined {
    return this.#error;
  }

  get size(): number {
    return this.#entries.size;
  }

  get(key: string): Entry | undefined {
    return this.#entries.get(key);
  }

  has(key: string): boolean {
    return this.#entries.has(key);
  }

  keys(): IterableIterator<string> {
    return this.#entries.keys();
  }

  values(): IterableIterator<Entry> {
    return this.#entries.values();
  }

  entries(): IterableIterator<[string, Entry]> {
    return this.#entries.entries();
  }

  [Symbol.iterator](): IterableIterator<[string, Entry]> {
    return this.entries();
  }

  /**
   * Iterates over the changes of the mirror after this call, until the loop is left, the signal aborts or the mirror is closed. Changes
   * of one key are merged while the reader is busy or the mirror recovers.
   */
  changes(options?: { readonly signal?: AbortSignal }): AsyncIterableIterator<Change> {
    check.signalOptions(options, 'options');
    const signal = options?.signal && shareable(options.signal);
    const feed: ChangeFeed = new ChangeFeed(() => this.#feeds.delete(feed), signal);
    this.#feeds.add(feed);
    if (this.#closing.signal.aborted || signal?.aborted) feed.end();
    return feed;
  }

  /** Stops following the store. The entries remain readable. */
  close(): Promise<void> {
    this.#close();
    return Promise.resolve();
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  readonly #close = (): void => {
    this.#isConnected = false;
    this.#closing.abort();
    this.#store.options.closing.removeEventListener('abort', this.#close);
    for (const feed of this.#feeds) feed.end();
  };

  async #run(onLoaded: () => void, onRefused: (error: Error) => void): Promise<void> {
    const { clock, random } = this.#store.options;
    const { signal } = this.#closing;
    let pauseMs = shortestPauseMs;
    while (!signal.aborted) {
      const startMs = clock.now();
      try {
        await this.#followOneStream(onLoaded);
      } catch (error) {
        if (isAborted(signal)) return;
        this.#error = error instanceof Error ? error : new Error(String(error));
        if (!isTransient(error)) onRefused(this.#error);
      }
      this.#isConnected = false;
      if (clock.now() - startMs > longestPauseMs) pauseMs = shortestPauseMs;
      await clock.sleep(random.between(pauseMs / 2, pauseMs), signal);
      pauseMs = Math.min(2 * pauseMs, longestPauseMs);
    }
  }

  async #followOneStream(onLoaded: () => void): Promise<void> {
    const { signal } = this.#closing;
    const start = await this.#store.position(this.#keys, signal);
    const load = async () => {
      const listed = new Map<string, Entry>();
      for await (const entry of this.#store.list(this.#keys, { revision: start.revision, signal }))
        listed.set(nameOf(entry), entry);
      if (signal.aborted) return;
      this.#replace(listed, start.revision);
      this.#isConnected = true;
      this.#error = undefined;
      onLoaded();
    };
    for await (const { changes, revision } of this.#store.watchOneStream(this.#keys, start, signal, load)) {
      if (signal.aborted) return;
      for (const change of changes) this.#apply(change);
      // A replica that lags can report progress up to an earlier revision.
      this.#revision = Math.max(this.#revision, revision);
    }
  }

  #replace(listed: ReadonlyMap<string, Entry>, revision: number): void {
    for (const [name, previous] of this.#entries) {
      if (listed.has(name)) continue;
      const { key, binaryKey } = previous;
      this.#apply({ kind: 'delete', key, ...(binaryKey && { binaryKey }), revision, previous });
    }
    for (const [name, entry] of listed) {
      const previous = this.#entries.get(name);
      if (previous === undefined || !isSame(previous, entry)) this.#apply({ kind: 'put', entry, previous });
    }
    this.#revision = revision;
  }

  #apply(change: Change): void {
    const name = nameOf(change.kind === 'put' ? change.entry : change);
    // The store omits the previous entry if that is compacted.
    const previous = this.#entries.get(name);
    if (change.kind === 'put') this.#entries.set(name, change.entry);
    else this.#entries.delete(name);
    for (const feed of this.#feeds) feed.add(name, { ...change, previous });
  }
}

const isTransient = (error: unknown): boolean =>
  isHistoryLost(error) || (error instanceof ClerkError && error.kind === 'timed-out');
