/**
 * A response that waits for its client refers to the versions that it will encode. That costs nothing while the store has them in the heap.
 * Once they are replaced, or have moved to the state file, the response alone keeps them alive.
 *
 * The store does not announce what it lets go, so the responses are measured at intervals. A version counts once, however many responses
 * share it. Above the limit, responses lose their data: first the reads that can run again when their client is ready, then those that have
 * made no progress for longest. The largest one may exceed the limit.
 */
import type { CancelSignal } from '../../runtime/cancellation.js';
import type { Clock, Timer } from '../../runtime/clock.js';
import { ReadExpired, ReadRepeatable } from '../../runtime/table.js';
import { copiedValueLimitBytes } from '../limits.js';
import { memoryBytesOf } from '../mvcc/chunk.js';
import type { VersionedStore } from '../mvcc/store.js';
import type { Version } from '../mvcc/version.js';

const checkIntervalMs = 100;
/** The pause after a check is at least this many times as long as the check. */
const pauseFactor = 4;
/** Looking up more versions of one response would block the event loop, so they all count. */
const lookupLimitVersions = 32_768;
const referenceBytes = 8;

/** What a response keeps alive. */
export interface Contents {
  readonly versions: readonly Version[];
  /** Memory that it shares with nothing. Default: none. */
  readonly copiedBytes?: number;
  /** The request changes nothing, and its transport runs it again after `ReadRepeatable`. */
  readonly isRepeatable?: boolean;
}

interface Waiting {
  readonly versions: readonly Version[];
  readonly versionBytes: number;
  readonly ownBytes: number;
  /** The store and its revision when the response began to wait. */
  readonly store: VersionedStore;
  readonly revision: number;
  readonly drop: () => void;
  /** False once a part of the response has been sent. */
  isRepeatable: boolean;
}

/** The place of a response in the pool. It refers to no data after `release`. */
export interface Hold {
  onProgress(): void;
  release(): void;
}

const noHold: Hold = { onProgress: () => undefined, release: () => undefined };

/** The only reference to a value, so that emptying it frees the value. */
class Slot<Value> {
  constructor(
    private value: Value | undefined,
    private isRepeatable = false,
  ) {}

  readonly empty = (): void => {
    this.value = undefined;
  };

  peek(): Value | undefined {
    return this.value;
  }

  /** @throws ReadExpired, which only the first call can throw as `ReadRepeatable` */
  get(): Value {
    const Expired = this.isRepeatable ? ReadRepeatable : ReadExpired;
    this.isRepeatable = false;
    if (this.value === undefined) throw new Expired('the response has waited too long for its client');
    return this.value;
  }
}

function* partsIn<Part>(
  slot: Slot<Iterator<Part>>,
  hold: Hold,
  isLast: (part: Part) => boolean,
): Generator<Part> {
  let lastPart: Part | undefined;
  try {
    for (let part = slot.get().next(); part.done !== true; part = slot.get().next()) {
      if (isLast(part.value)) {
        lastPart = part.value;
        break;
      }
      hold.onProgress();
      yield part.value;
    }
  } finally {
    hold.release();
    slot.peek()?.return?.();
    slot.empty();
  }
  // A slow client can take long for this part, and the response no longer needs its versions.
  if (lastPart !== undefined) yield lastPart;
}

const isNeverLast = (): boolean => false;

function hasInHeap(store: VersionedStore, version: Version): boolean {
  const { stored } = store.backend.reader;
  if (stored !== undefined) return version.modRevision > stored.progress.revision;
  return version.modRevision >= store.historyRevision || store.get(version.key) === version;
}

const sumOf = (versions: readonly Version[]): number =>
  versions.reduce((bytes, version) => bytes + memoryBytesOf(version), 0);

export class WaitingResponses {
  /** In the order of their last progress. */
  readonly #responses = new Map<Hold, Waiting>();
  /** What they would cost if they shared nothing. */
  #greatestBytes = 0;
  #uncheckedOwnBytes = 0;
  #nextCheck: Timer | undefined;

  constructor(
    private readonly limitBytes: number,
    private readonly clock: Clock,
    private readonly source: { readonly versions: VersionedStore },
  ) {}

  /** Returns a function with the same result, which must be called once. It throws `ReadExpired` if the response was dropped. */
  later<Value>(encode: () => Value, contents: Contents, signal: CancelSignal | undefined): () => Value {
    const slot = new Slot(encode, contents.isRepeatable);
    const hold = this.add(contents, slot.empty, signal);
    return () => {
      hold.release();
      return slot.get()();
    };
  }

  /**
   * Returns the same parts. They throw `ReadExpired` if the response was dropped.
   * @param isLast is called once for each part
   */
  sending<Part>(
    parts: Iterable<Part>,
    contents: Contents,
    signal: CancelSignal | undefined,
    isLast: (part: Part) => boolean = isNeverLast,
  ): Iterable<Part> {
    const slot = new Slot(parts[Symbol.iterator](), contents.isRepeatable);
    const hold = this.add(contents, slot.empty, signal);
    return hold === noHold ? parts : partsIn(slot, hold, isLast);
  }

  /**
   * Counts a response until it is released. A short one is ignored, because the transport counts that much for each.
   * @param onDropped must let go of the contents. It is also called if the signal aborts
   */
  add(
    { versions, copiedBytes = 0, isRepeatable = false }: Contents,
    onDropped: () => void,
    signal: CancelSignal | undefined,
  ): Hold {
    const versionBytes = sumOf(versions);
    const ownBytes = copiedBytes + referenceBytes * versions.length;
    if (versionBytes + ownBytes <= copiedValueLimitBytes || signal?.aborted === true) return noHold;
    const drop = (): void => {
      hold.release();
      onDropped();
    };
    const hold: Hold = {
      onProgress: () => this.#moveToEnd(hold),
      release: () => {
        signal?.removeEventListener('abort', drop);
        this.#delete(hold);
      },
    };
    signal?.addEventListener('abort', drop);
    const store = this.source.versions;
    this.#responses.set(hold, {
      versions,
      versionBytes,
      ownBytes,
      store,
      revision: store.revision,
      drop,
      isRepeatable,
    });
    this.#greatestBytes += versionBytes + ownBytes;
    // Copies can fill the heap within one turn, whereas versions cost memory only as fast as writes replace them.
    this.#uncheckedOwnBytes += ownBytes;
    if (this.#uncheckedOwnBytes > this.limitBytes / 4) this.#dropExcess();
    this.#scheduleCheck(checkIntervalMs);
    return hold;
  }

  #moveToEnd(hold: Hold): void {
    const response = this.#responses.get(hold);
    if (response === undefined) return;
    response.isRepeatable = false;
    this.#responses.delete(hold);
    this.#responses.set(hold, response);
  }

  #delete(hold: Hold): void {
    const response = this.#responses.get(hold);
    if (response === undefined) return;
    this.#responses.delete(hold);
    this.#greatestBytes -= response.versionBytes + response.ownBytes;
  }

  #scheduleCheck(delayMs: number): void {
    if (this.#nextCheck !== undefined || this.#greatestBytes <= this.limitBytes) return;
    this.#nextCheck = this.clock.timer(delayMs, () => {
      this.#nextCheck = undefined;
      const startMs = this.clock.now();
      this.#dropExcess();
      this.#scheduleCheck(Math.max(checkIntervalMs, pauseFactor * (this.clock.now() - startMs)));
    });
  }

  #dropExcess(): void {
    this.#uncheckedOwnBytes = 0;
    if (this.#greatestBytes <= this.limitBytes) return;
    const counted = new Set<Version>();
    let totalBytes = 0;
    let largestBytes = 0;
    for (const response of this.#byPrecedence()) {
      const released = this.#releasedVersionsOf(response)?.filter((version) => !counted.has(version));
      const bytes = response.ownBytes + (released === undefined ? response.versionBytes : sumOf(released));
      const fits = totalBytes + Math.min(bytes, largestBytes) <= this.limitBytes;
      if (!fits && bytes > copiedValueLimitBytes) {
        response.drop();
        continue;
      }
      // The total leaves out the largest response.
      totalBytes += Math.min(bytes, largestBytes);
      largestBytes = Math.max(bytes, largestBytes);
      for (const version of released ?? []) counted.add(version);
    }
  }

  /** Begins with the response that is dropped last. */
  #byPrecedence(): Waiting[] {
    const latestFirst = [...this.#responses.values()].reverse();
    return [
      ...latestFirst.filter(({ isRepeatable }) => !isRepeatable),
      ...latestFirst.filter(({ isRepeatable }) => isRepeatable),
    ];
  }

  /** Returns the versions that the store no longer has in the heap, or undefined if there are too many to look up. */
  #releasedVersionsOf({ versions, store, revision }: Waiting): readonly Version[] | undefined {
    const isSameStore = store === this.source.versions;
    // Until then, the history has all that was replaced since the response began to wait.
    if (isSameStore && store.backend.table === undefined && store.historyRevision <= revision) return [];
    if (versions.length > lookupLimitVersions) return undefined;
    if (!isSameStore) return versions;
    return versions.filter((version) => version.valueBytes !== undefined || !hasInHeap(store, version));
  }
}
