import { once } from 'node:events';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { Worker } from 'node:worker_threads';
import { partLimitBytes, type TableBatch } from '../../runtime/table.js';
import type { WriterRequest, WriterResponse } from './database.js';

/** Enough for a usual commit. Shared parts stay until the table closes, because the collector does not count their size. */
const sharedPartLimit = 24;

/**
 * Passes batches to the worker of writer.ts, in shared memory or as copies. A transfer would detach their buffers. After the first detached
 * buffer, V8 discards all optimized code that uses any buffer, and checks each access from then on.
 */
export class WriterThread {
  #worker: Worker | undefined;
  #sharedCount = 0;
  readonly #freeParts: SharedArrayBuffer[] = [];

  constructor(private readonly path: string) {}

  /** See `Table.takePart`. */
  takePart(): Buffer | undefined {
    const free = this.#freeParts.pop();
    if (free !== undefined) return Buffer.from(free);
    if (this.#sharedCount === sharedPartLimit) return undefined;
    this.#sharedCount += 1;
    return Buffer.from(new SharedArrayBuffer(partLimitBytes));
  }

  async commit(batch: TableBatch): Promise<WriterResponse> {
    // The flags of the process, such as --input-type, need not suit a worker.
    const worker = (this.#worker ??= new Worker(new URL('writer.js', import.meta.url), {
      workerData: this.path,
      execArgv: [],
    }).once('exit', () => (this.#worker = undefined)));
    const parts = batch.parts();
    const [[response]] = (await Promise.all([once(worker, 'message'), send(worker, parts)])) as [
      [WriterResponse],
      unknown,
    ];
    for (const { buffer } of parts) if (buffer instanceof SharedArrayBuffer) this.#freeParts.push(buffer);
    return response;
  }

  /** No commit may be running. */
  async close(): Promise<void> {
    this.#freeParts.length = 0;
    if (this.#worker === undefined) return;
    this.#worker.postMessage('exit' satisfies WriterRequest);
    await once(this.#worker, 'exit');
  }
}

async function send(worker: Worker, parts: readonly Buffer[]): Promise<void> {
  for (const part of parts) {
    worker.postMessage(part satisfies WriterRequest);
    // Many long copies in one turn would delay heartbeats.
    if (part.buffer instanceof ArrayBuffer && part.length >= partLimitBytes / 2) await nextTurn();
  }
  worker.postMessage('commit' satisfies WriterRequest);
}
