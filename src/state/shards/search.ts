import { countBefore } from '../../runtime/binary-search.js';

// Clerks use this module, so it must not load the store.

export function partAt<Part extends { readonly start: string }>(
  partition: readonly Part[],
  key: string,
): Part {
  const part = partition[countBefore(partition, ({ start }) => start <= key) - 1];
  if (part === undefined) throw new Error('the ranges do not cover all keys');
  return part;
}

/** The pause before the next attempt to find the owner of a key. A move takes a few commits, and an outage much longer. */
export const pauseAfterMs = (elapsedMs: number): number => Math.min(200, 2 + elapsedMs / 8);
