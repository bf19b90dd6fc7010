/** The pause before the next attempt to find the owner of a key. A move takes a few commits, and an outage much longer. */
export const pauseAfterMs = (elapsedMs: number): number => Math.min(200, 2 + elapsedMs / 8);
