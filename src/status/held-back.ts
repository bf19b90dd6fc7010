/** Describes a `HeldBack.cause`. The prefix of a quota follows the text. */
export function describeCause(cause: string): string {
  if (cause === 'quota') return 'rejected by the quota of';
  if (cause === 'write-rate') return 'waiting for the write rate of';
  return `waiting in the queue of ${cause}`;
}
