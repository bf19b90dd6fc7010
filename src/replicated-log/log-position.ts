import type { Header } from './header.js';
import { limits } from './limits.js';

/** The durable log end that a peer has reported: in its latest start, and the highest of all earlier starts (R6). */
export interface LogPosition {
  readonly bootCounter: number;
  readonly durableLsn: number;
  readonly earlierDurableLsn: number;
}

export const unknownLogPosition: LogPosition = { bootCounter: 0, durableLsn: 0, earlierDurableLsn: 0 };

/** Merges a reported log end into the known position. Reports may arrive in any order. */
export function mergeLogPosition(known: LogPosition, bootCounter: number, durableLsn: number): LogPosition {
  if (bootCounter < known.bootCounter) return known;
  if (bootCounter === known.bootCounter) {
    const { earlierDurableLsn } = known;
    return durableLsn <= known.durableLsn ? known : { bootCounter, durableLsn, earlierDurableLsn };
  }
  return {
    bootCounter,
    durableLsn,
    earlierDurableLsn: Math.max(known.durableLsn, known.earlierDurableLsn),
  };
}

/**
 * Returns the position of a log in the start that `header` names. `claimed` comes from messages that named later starts than
 * `known`. It counts only if the log has reached its start.
 */
export function logPositionAt(header: Header, known: LogPosition, claimed: LogPosition): LogPosition {
  const { bootCounter, durableLsn } = header;
  if (claimed.bootCounter <= known.bootCounter || claimed.bootCounter > bootCounter)
    return mergeLogPosition(known, bootCounter, durableLsn);
  const earlierDurableLsn = Math.max(claimed.earlierDurableLsn, known.earlierDurableLsn, known.durableLsn);
  return mergeLogPosition({ ...claimed, earlierDurableLsn }, bootCounter, durableLsn);
}

/** Whether a report exceeds the known position by more than a log grows between two Hellos. */
export const isFarAhead = (known: LogPosition, { bootCounter, durableLsn }: Header): boolean =>
  durableLsn > Math.max(known.durableLsn, known.earlierDurableLsn) + limits.leadFrames ||
  bootCounter > known.bootCounter + limits.leadFrames;
