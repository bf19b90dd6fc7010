import { writeSync } from 'node:fs';
import { parentPort, workerData } from 'node:worker_threads';
import { checksumBytes, forEachChange } from '../../runtime/table.js';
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

function commit(parts: readonly Uint8Array[]): WriterResponse {
  try {
    database.transactionSync(() => {
      for (const { buffer, byteOffset, length } of parts)
        forEachChange(Buffer.from(buffer, byteOffset, length), write);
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

parentPort?.on('message', (request: WriterRequest) => {
  if (request === null) void database.close().then(() => parentPort?.close());
  else {
    const response = withoutShortWrites(
      () => commit(request),
      () => isNearlyFull(path),
    );
    parentPort?.postMessage(response);
  }
});
