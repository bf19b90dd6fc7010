import type { Steps } from '../../runtime/time-slices.js';
import { sliceEnd } from '../hashed-text.js';
import { chunkLimitBytes } from './format.js';

/** Limit of the fragments in a chunk, which has a few bytes of its own. */
export const contentLimitBytes = chunkLimitBytes - 16;

export interface Sized<Item> {
  readonly item: Item;
  readonly bytes: number;
}

const idleStepsPerPause = 1024;

/** Groups items into chunks, in order and as few as possible. An empty group stands for many steps without an item. */
export function* pack<Item>(items: Steps<Sized<Item>>, limit: number): Generator<Item[]> {
  let chunk: Item[] = [];
  let chunkBytes = 0;
  let idleSteps = 0;
  for (const step of items) {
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
