import { setTimeout as sleep } from 'node:timers/promises';
import type { ImportedChange } from '../state/mvcc/import.js';
import { MigrationError, type Endpoints } from './endpoints.js';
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

/** The changes that a watch of etcd has delivered, and Synod has not received yet. */
export class Backlog {
  readonly #batches: Batch[] = [];
  #bytes = 0;
  #isStarted = false;
  #responseMs = 0;
  #failure: { readonly error: unknown } | undefined;

  constructor(private readonly etcd: Endpoints) {}

  /** Only the first call starts a watch. */
  startAfter(revision: number): void {
    if (this.#isStarted) return;
    this.#isStarted = true;
    followChanges(this.etcd, revision, (changes) => this.#add(changes)).catch((error: unknown) => {
      this.#failure = { error };
    });
  }

  /** Waits for changes that etcd is known to have. @throws MigrationError */
  async take(): Promise<Batch> {
    const startMs = performance.now();
    while (this.#batches.length === 0) {
      if (this.#failure !== undefined) throw this.#failure.error;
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

  async #add(changes: readonly ImportedChange[]): Promise<void> {
    this.#responseMs = performance.now();
    if (changes.length === 0) return;
    const bytes = changes.reduce((sum, { key, value }) => sum + changeBytes + key.length + value.length, 0);
    this.#batches.push({ changes, bytes });
    this.#bytes += bytes;
    while (this.#bytes > limitBytes) await this.#pause();
  }

  #pause(): Promise<void> {
    return sleep(pollMs, undefined, { signal: this.etcd.signal });
  }
}
