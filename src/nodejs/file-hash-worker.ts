import { createHash } from 'node:crypto';
import { closeSync, openSync, readSync } from 'node:fs';
import { parentPort, workerData } from 'node:worker_threads';
import type { HashRequest } from './file-hash.js';

const { path, bytes } = workerData as HashRequest;
const block = Buffer.alloc(256 * 1024);
const hash = createHash('sha256');
const descriptor = openSync(path, 'r');
try {
  for (let offset = 0; offset < bytes;) {
    const readBytes = readSync(descriptor, block, 0, Math.min(block.length, bytes - offset), offset);
    if (readBytes === 0) break;
    hash.update(block.subarray(0, readBytes));
    offset += readBytes;
  }
} finally {
  closeSync(descriptor);
}
parentPort?.postMessage(hash.digest());
