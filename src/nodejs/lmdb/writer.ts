import { parentPort, workerData } from 'node:worker_threads';
import { checksumBytes, forEachChange } from '../../runtime/table.js';
import { checksumOf, openDatabase, type WriterRequest, type WriterResponse } from './database.js';

// This worker commits batches. The library's asynchronous writes would need all puts of a commit in one turn of the main thread.

const database = openDatabase(String(workerData), false);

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
    return {
      code: error instanceof Error && 'code' in error ? Number(error.code) : 0,
      message: String(error),
    };
  }
}

parentPort?.on('message', (request: WriterRequest) => {
  if (request === null) void database.close().then(() => parentPort?.close());
  else parentPort?.postMessage(commit(request));
});
