import { setTimeout as sleep } from 'node:timers/promises';
import type { ImportedChange } from '../state/mvcc/import.js';
import { MigrationError, withOwnSignal, type Endpoints } from './endpoints.js';
import { followChanges } from './source.js';

/** Whole revisions. */
export interface Batch {
  readonly changes: readonly ImportedChange[];
  readonly bytes: number;
}

const limitBytes = 32 * 2 ** 20;
/** The copy can follow a compaction only between batches. */
const batchBytes = 4 * 2 ** 20;
const changeBytes = 200;
const pollMs = 10;
/** In units of the timeout of a call. A watch has no deadline, and etcd must first read the history that it asks for. */
const silenceLimit = 3;
/** If no timer has fired for this long, the process was stopped. */
const stopLimitMs = 1000;

const bytesOf = ({ key, value }: ImportedChange): number => changeBytes + key.length + value.length;

/**
 * The changes that a watch of etcd has delivered, and Synod has not received yet. A watch that is not read falls behind, and stalls etcd
 * when it is read again; see gap.ts. It therefore ends when the backlog is full, or the process was stopped.
 */
export class Backlog {
  /** Keeps the watch open while the backlog is full, for a gap that only a watch can close. */
  waitsForRoom = false;
  readonly #batches: Batch[] = [];
  #bytes = 0;
  #isWatching = false;
  #responseMs = 0;
  #awakeMs = 0;
  #failure: { readonly error: unknown } | undefined;

  constructor(private readonly etcd: Endpoints) {}

  /** Whether nothing can be taken before another watch starts. */
  get needsWatch(): boolean {
    return !this.#isWatching && this.#batches.length === 0 && this.#failure === undefined;
  }

  startAfter(revision: number): void {
    this.#isWatching = true;
    this.#awakeMs = performance.now();
    const timer = setInterval(() => {
      if (!this.#wasStopped) this.#awakeMs = performance.now();
    }, stopLimitMs / 4);
    void withOwnSignal(this.etcd.signal, (signal) =>
      followChanges(this.etcd.until(signal), revision, (changes) => this.#add(changes)),
    )
      .catch((error: unknown) => {
        this.#failure = { error };
      })
      .finally(() => {
        clearInterval(timer);
        this.#isWatching = false;
      });
  }

  /** Waits for changes that etcd is known to have. Returns undefined if the watch has ended. @throws MigrationError */
  async take(): Promise<Batch | undefined> {
    const startMs = performance.now();
    while (this.#batches.length === 0) {
      if (this.#failure !== undefined) throw this.#failure.error;
      if (!this.#isWatching) return undefined;
      if (performance.now() - Math.max(startMs, this.#responseMs) > silenceLimit * this.etcd.timeoutMs)
        throw new MigrationError('etcd: the watch delivers no changes', 'DEADLINE_EXCEEDED');
      await this.#pause();
    }
    let bytes = 0;
    let count = 0;
    for (const batch of this.#batches) {
      if (bytes >= batchBytes) break;
      bytes += batch.bytes;
      count += 1;
    }
    this.#bytes -= bytes;
    return { bytes, changes: this.#batches.splice(0, count).flatMap(({ changes }) => changes) };
  }

  get #wasStopped(): boolean {
    return performance.now() - this.#awakeMs > stopLimitMs;
  }

  /** Returns whether the watch continues. */
  async #add(changes: readonly ImportedChange[]): Promise<boolean> {
    this.#responseMs = performance.now();
    // A watch that ended within a long revision would never get past it.
    if (changes.length === 0) return true;
    const bytes = changes.reduce((sum, change) => sum + bytesOf(change), 0);
    this.#batches.push({ changes, bytes });
    this.#bytes += bytes;
    if (!this.waitsForRoom) return this.#bytes <= limitBytes && !this.#wasStopped;
    while (this.#bytes > limitBytes) await this.#pause();
    return true;
  }

  #pause(): Promise<void> {
    return sleep(pollMs, undefined, { signal: this.etcd.signal });
  }
}
