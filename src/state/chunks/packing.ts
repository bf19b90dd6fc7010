import type { Steps } from '../../runtime/time-slices.js';
import { sliceEnd } from '../../runtime/hashed-text.js';
import { chunkLimitBytes } from './format.js';

/** Limit of the fragments in a chunk, which has a few bytes of its own. */
export const contentLimitBytes = chunkLimitBytes - 16;

export interface Sized<Item> {
  readonly item: Item;
  readonly bytes: number;
}

const idleStepsPerPause = 1024;
const coldStepsPerPause = 32;

/**
 * Groups items into chunks, in order and as few as possible. An empty group stands for long work without a complete chunk.
 * @param isCold whether each step is likely to wait for the disk
 */
export function* pack<Item>(
  items: Steps<Sized<Item>>,
  limit: number,
  isCold?: () => boolean,
): Generator<Item[]> {
  let chunk: Item[] = [];
  let chunkBytes = 0;
  let idleSteps = 0;
  let steps = 0;
  for (const step of items) {
    steps += 1;
    if (steps % coldStepsPerPause === 0 && isCold?.() === true) yield [];
    if (step === undefined) {
      idleSteps += 1;
      if (idleSteps % idleStepsPerPause === 0) yield [];
      continue;
    }
    const { item, bytes } = step;
    if (chunk.length === limit || (chunk.length > 0 && chunkBytes + bytes > contentLimitBytes)) {
      yield chunk;
      chunk = [];
      chunkBytes = 0;
    }
    chunk.push(item);
    chunkBytes += bytes;
  }
  if (chunk.length > 0) yield chunk;
}

export function* slices(text: string, limitBytes: number): Generator<Sized<string>> {
  for (let start = 0; start < text.length;) {
    const end = sliceEnd(text, start, limitBytes);
    const item = text.slice(start, end);
    yield { item, bytes: Buffer.byteLength(item, 'utf8') };
    start = end;
  }
}
