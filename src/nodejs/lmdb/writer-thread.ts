import { once } from 'node:events';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { Worker } from 'node:worker_threads';
import { partLimitBytes, type TableBatch } from '../../runtime/table.js';
import type { WriterRequest, WriterResponse } from './database.js';

/** Enough for a usual commit. Shared parts are reused, because the collector does not count their size. */
const sharedPartLimit = 24;
/** A complete file is closed, renamed and opened again within this time. */
const spareMs = 5000;

/** The writers of closed tables, with the timers that end them. A new worker costs as much CPU time as a usual commit. */
const spares = new Map<WriterThread, NodeJS.Timeout>();

/**
 * Passes batches to the worker of writer.ts, in shared memory or as copies. A transfer would detach their buffers. After the first detached
 * buffer, V8 discards all optimized code that uses any buffer, and checks each access from then on.
 */
export class WriterThread {
  #worker: Worker | undefined;
  #sharedCount = 0;
  readonly #ownParts = new WeakSet<SharedArrayBuffer>();
  readonly #freeParts: SharedArrayBuffer[] = [];

  /** Returns a writer for one table, which must `release` it. */
  static take(): WriterThread {
    for (const [spare, timer] of spares) {
      clearTimeout(timer);
      spares.delete(spare);
      return spare;
    }
    return new WriterThread();
  }

  /** See `Table.takePart`. */
  takePart(): Buffer | undefined {
    const free = this.#freeParts.pop();
    if (free !== undefined) return Buffer.from(free);
    if (this.#sharedCount === sharedPartLimit) return undefined;
    this.#sharedCount += 1;
    const part = new SharedArrayBuffer(partLimitBytes);
    this.#ownParts.add(part);
    return Buffer.from(part);
  }

  async commit(path: string, batch: TableBatch): Promise<WriterResponse> {
    // The flags of the process, such as --input-type, need not suit a worker.
    const worker = (this.#worker ??= new Worker(new URL('writer.js', import.meta.url), {
      execArgv: [],
      // Nothing outlives a row, so a larger young generation would only take memory.
      resourceLimits: { maxYoungGenerationSizeMb: 3 },
    }).once('error', () => (this.#worker = undefined)));
    worker.ref();
    const [[response]] = (await Promise.all([
      once(worker, 'message'),
      send(worker, path, batch.parts()),
    ])) as [[WriterResponse], unknown];
    return response;
  }

  /** Takes back its own memory of a batch after its last attempt. */
  recycle(batch: TableBatch): void {
    for (const { buffer } of batch.parts())
      if (buffer instanceof SharedArrayBuffer && this.#ownParts.has(buffer)) this.#freeParts.push(buffer);
  }

  /** Frees the parts that no batch uses. */
  dropParts(): void {
    this.#sharedCount -= this.#freeParts.splice(0).length;
    this.#worker?.postMessage('collect' satisfies WriterRequest);
  }

  /** No commit may be running. The next one opens the file again. */
  async closeFile(): Promise<void> {
    const worker = this.#worker;
    if (worker === undefined) return;
    worker.ref();
    worker.postMessage('close' satisfies WriterRequest);
    await once(worker, 'message');
  }

  /** Closes the file, and offers the worker to other tables. */
  async release(): Promise<void> {
    await this.closeFile();
    const worker = this.#worker;
    if (worker === undefined) return;
    // A spare must not delay the exit of the process.
    worker.unref();
    // A batch that was never committed keeps its parts.
    this.#sharedCount = this.#freeParts.length;
    const exit = (): void => {
      spares.delete(this);
      this.#freeParts.length = 0;
      worker.postMessage('exit' satisfies WriterRequest);
    };
    spares.set(this, setTimeout(exit, spareMs).unref());
  }
}

async function send(worker: Worker, path: string, parts: readonly Buffer[]): Promise<void> {
  for (const part of parts) {
    worker.postMessage(part satisfies WriterRequest);
    // Many long copies in one turn would delay heartbeats.
    if (part.buffer instanceof ArrayBuffer && part.length >= partLimitBytes / 2) await nextTurn();
  }
  worker.postMessage({ path } satisfies WriterRequest);
}
