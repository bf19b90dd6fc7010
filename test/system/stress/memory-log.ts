/** Loaded into each process. It logs what the memory consists of, because a peak seldom repeats in a second run. */
import { readFileSync, writeSync } from 'node:fs';
import { isMainThread } from 'node:worker_threads';

const intervalMs = 200;
const stepMebibytes = 24;
let logged = { anonymous: 0, used: 0 };

function logChange(): void {
  const { heapTotal, heapUsed, external, arrayBuffers } = process.memoryUsage();
  const anonymous = Number(/^RssAnon:\s+(\d+)/m.exec(readFileSync('/proc/self/status', 'utf8'))?.[1]) >> 10;
  const used = (heapUsed + external) >> 20;
  if (Math.max(Math.abs(anonymous - logged.anonymous), Math.abs(used - logged.used)) < stepMebibytes) return;
  logged = { anonymous, used };
  const parts = `heap ${heapUsed >> 20} of ${heapTotal >> 20}, external ${external >> 20}, buffers ${arrayBuffers >> 20}`;
  writeSync(3, `${new Date().toISOString()} ${anonymous} MiB: ${parts}\n`);
}

if (isMainThread) setInterval(logChange, intervalMs).unref();
