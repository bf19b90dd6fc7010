/** Starts the garbage collector of V8, for which Node.js has no public interface. */
import { runInNewContext } from 'node:vm';
import { setV8Flag } from './v8-flags.js';

type Collect = (options?: { type: 'minor' }) => void;

/** V8 begins a full collection when buffers have grown by 64 MiB. */
const triggerBytes = 65 * 2 ** 20;

const isCollect = (value: unknown): value is Collect => typeof value === 'function';

/** Without the function of V8, the young generation is collected only when it is full, and a full collection can only be begun. */
function collectLater(options?: { type: 'minor' }): void {
  if (options === undefined) beginCollection(false);
}

function exposeCollector(): Collect {
  setV8Flag('--expose-gc');
  const exposed: unknown = runInNewContext('globalThis.gc');
  // Cached code is valid only for the flags with which it was compiled.
  setV8Flag('--no-expose-gc');
  return isCollect(exposed) ? exposed : collectLater;
}

let collect: Collect | undefined;

/** Frees the objects and buffers that have died young, which takes about a millisecond. */
export function collectYoung(): void {
  collect ??= exposeCollector();
  collect({ type: 'minor' });
}

/** Blocks the event loop until all garbage is freed. On an untested line of Node.js, it only begins that work. */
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
  if (shrinks) setV8Flag('--optimize-for-size');
  try {
    // This buffer is never written, so it takes addresses but no memory.
    Buffer.allocUnsafeSlow(triggerBytes);
  } catch {
    // V8 has collected all garbage before it gave up.
  }
  if (shrinks) setV8Flag('--no-optimize-for-size');
}
