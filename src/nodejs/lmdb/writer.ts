import { writeSync } from 'node:fs';
import { parentPort, workerData } from 'node:worker_threads';
import { bufferOf } from '../../runtime/bytes.js';
import { checksumBytes, forEachChange, partLimitBytes } from '../../runtime/table.js';
import { checksumOf, openDatabase, type WriterRequest, type WriterResponse } from './database.js';
import { isNearlyFull } from './file-check.js';
import { withoutShortWrites } from './short-writes.js';

// This worker commits batches. The library's asynchronous writes would need all puts of a commit in one turn of the main thread.

const path = String(workerData);
const database = openDatabase(path, false);

function write(key: string, value: Buffer | undefined): void {
  if (value === undefined) {
    database.removeSync(key);
    return;
  }
  const length = value.length - checksumBytes;
  value.writeUInt32LE(checksumOf(key, value.subarray(0, length)), length);
  database.putSync(key, value);
}

const copy = Buffer.allocUnsafeSlow(partLimitBytes);

/** The library cannot read values from shared memory. The result is valid until the next call. */
function unshared(part: Uint8Array): Buffer {
  if (part.buffer instanceof ArrayBuffer) return bufferOf(part);
  copy.set(part);
  return copy.subarray(0, part.length);
}

function commit(parts: readonly Uint8Array[]): WriterResponse {
  try {
    database.transactionSync(() => {
      for (const part of parts) forEachChange(unshared(part), write);
    });
    return null;
  } catch (error) {
    const message = String(error);
    if (message.includes('Attempting to write page')) endLibraryLine();
    return { code: error instanceof Error && 'code' in error ? Number(error.code) : 0, message };
  }
}

/** The library prints a failed write to standard error without a newline, which would spoil the next line of the log. */
function endLibraryLine(): void {
  try {
    writeSync(2, '\n');
  } catch {
    // Standard error is closed or full.
  }
}

const received: Uint8Array[] = [];

parentPort?.on('message', (request: WriterRequest) => {
  if (request === 'exit') void database.close().then(() => parentPort?.close());
  else if (request !== 'commit') received.push(request);
  else {
    const parts = received.splice(0);
    const response = withoutShortWrites(
      () => commit(parts),
      () => isNearlyFull(path),
    );
    parentPort?.postMessage(response);
  }
});
