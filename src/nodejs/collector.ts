/** Starts the garbage collector of V8, for which Node.js has no public interface. */
import { setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';

type Collect = (options?: { type: 'minor' }) => void;

/** V8 begins a full collection when buffers have grown by 64 MiB. */
const triggerBytes = 65 * 2 ** 20;

function exposeCollector(): Collect {
  setFlagsFromString('--expose-gc');
  const exposed = runInNewContext('gc') as Collect;
  // Cached code is valid only for the flags with which it was compiled.
  setFlagsFromString('--no-expose-gc');
  return exposed;
}

let collect: Collect | undefined;

/** Frees the objects and buffers that have died young, which takes about a millisecond. */
export function collectYoung(): void {
  collect ??= exposeCollector();
  collect({ type: 'minor' });
}

/** Blocks the event loop until all garbage is freed. */
export function collectAll(): void {
  collect ??= exposeCollector();
  collect();
  // V8 frees buffers in the background, and the next collection waits for that.
  collectYoung();
}

/**
 * Begins a full collection that runs mostly on other threads, and so delays no heartbeat.
 * @param shrinks also gives up the room of the young generation, and compacts the old one
 */
export function beginCollection(shrinks: boolean): void {
  if (shrinks) setFlagsFromString('--optimize-for-size');
  try {
    // This buffer is never written, so it takes addresses but no memory.
    Buffer.allocUnsafeSlow(triggerBytes);
  } catch {
    // V8 has collected all garbage before it gave up.
  }
  if (shrinks) setFlagsFromString('--no-optimize-for-size');
}
