import { once } from 'node:events';
import { Worker } from 'node:worker_threads';

export interface HashRequest {
  readonly path: string;
  readonly bytes: number;
}

/** Computes the SHA-256 of the first bytes of a file on another thread. The asynchronous hashes of Node.js need all bytes in memory. */
export async function hashFile(request: HashRequest): Promise<Uint8Array> {
  // The flags of the process, such as --input-type, need not suit a worker.
  const worker = new Worker(new URL('file-hash-worker.js', import.meta.url), {
    execArgv: [],
    workerData: request,
  });
  const [hash] = (await once(worker, 'message')) as [Uint8Array];
  return hash;
}
