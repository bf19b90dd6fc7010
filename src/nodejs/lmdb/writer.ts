import { writeSync } from 'node:fs';
import { MessageChannel, parentPort } from 'node:worker_threads';
import { bufferOf, dataViewOf } from '../../runtime/bytes.js';
import { checksumBytes, forEachChange, partLimitBytes } from '../../runtime/table.js';
import { crc32 } from '../../runtime/crc32.js';
import { beginCollection } from '../collector.js';
import { openDatabase, type Database, type WriterRequest, type WriterResponse } from './database.js';

// This worker commits batches. The library's asynchronous writes would need all puts of a commit in one turn of the main thread.

/** The library stores the bytes from `start` to `end` of a buffer that has these properties. They count from the start of its memory. */
type Window = Buffer & { start: number; end: number };

const windowOf = (bytes: Uint8Array): Window =>
  Object.assign(Buffer.from(bytes.buffer), { start: 0, end: 0 });

const copy = windowOf(Buffer.allocUnsafeSlow(partLimitBytes));
/** The change that is being written. Its key ends where its value starts. */
const change = { window: copy, keyStart: 0 };
/** Stands for the key of `change` in calls of the library. */
const presentKey = '';

function writeKey(_key: unknown, target: Buffer, start: number): number {
  const { window, keyStart } = change;
  const length = window.start - keyStart;
  for (let index = 0; index < length; index += 1) target[start + index] = window[keyStart + index] ?? 0;
  return start + length;
}

function writePart(database: Database, part: Uint8Array): void {
  // The library cannot read values from shared memory.
  const isShared = part.buffer instanceof SharedArrayBuffer;
  if (isShared) copy.set(part, part.byteOffset);
  const window = (change.window = isShared ? copy : windowOf(part));
  const [{ buffer }, view, offset] = [window, dataViewOf(window), part.byteOffset];
  forEachChange(bufferOf(part), (keyStart, keyEnd, valueEnd) => {
    change.keyStart = offset + keyStart;
    window.start = offset + keyEnd;
    if (valueEnd === undefined) {
      database.removeSync(presentKey);
      return;
    }
    window.end = offset + valueEnd;
    // This equals `checksumOf`, because the value follows the key.
    const row = new Uint8Array(buffer, change.keyStart, valueEnd - checksumBytes - keyStart);
    view.setUint32(window.end - checksumBytes, crc32(row), true);
    database.putSync(presentKey, window);
  });
  change.window = copy;
}

/** What is transferred to a closed port is freed at once. The collector would let 64 MiB of copied parts pile up. */
const { port1: closedPort } = new MessageChannel();
closedPort.close();

function free({ buffer }: Uint8Array): void {
  if (buffer instanceof ArrayBuffer) closedPort.postMessage(undefined, [buffer]);
}

const received: Uint8Array[] = [];
let opened: Database | undefined;

function commitReceived(path: string): WriterResponse {
  const parts = received.splice(0);
  try {
    // The table has the file open, so the size of its map applies.
    const database = (opened ??= openDatabase(path, false, 0, writeKey));
    database.transactionSync(() => {
      for (const part of parts) {
        writePart(database, part);
        free(part);
      }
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

async function closeFile(): Promise<void> {
  await opened?.close();
  opened = undefined;
  parentPort?.postMessage(null satisfies WriterResponse);
}

parentPort?.on('message', (request: WriterRequest) => {
  if (request === 'exit') parentPort?.close();
  else if (request === 'collect') beginCollection(false);
  else if (request === 'close') void closeFile();
  else if (request instanceof Uint8Array) received.push(request);
  else parentPort?.postMessage(commitReceived(request.path));
});
