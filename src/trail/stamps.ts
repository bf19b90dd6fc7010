/**
 * When a change became visible. Its record has the time of its proposal, by the clock of the proposer. An outage can delay it for any
 * time, and that clock can be wrong. A member therefore also records when it has applied the change, if that differs. With one right clock
 * and no lag, or with two right clocks, the change became visible between these two times.
 */

import { clockToleranceMs } from '../replicated-log/authors-wire.js';
import type { Slot } from '../replicated-log/ids.js';
import { lineOf, parseTime } from './lines.js';

/** Returns the line that precedes the changes of a slot; empty if their own time is close enough. */
export const appliedLine = (changeSlot: Slot, proposedMs: number, appliedMs: number): string =>
  Math.abs(appliedMs - proposedMs) > clockToleranceMs ? lineOf(appliedMs, 'applied', { changeSlot }) : '';

export interface Stamp {
  readonly revision: number;
  /** The earlier of the two times. It is undefined if both are in the future, and therefore wrong. */
  readonly timeMs: number | undefined;
  /** The change was not visible before this time. It is -Infinity if the time of the proposal is certainly wrong. */
  readonly earliestMs: number;
  /** The change was visible at this time. It is Infinity without `timeMs`. */
  readonly latestMs: number;
}

function stampOf(revision: number, proposedMs: number, appliedMs: number, nowMs: number): Stamp {
  const times = [proposedMs, appliedMs].filter((timeMs) => timeMs <= nowMs + clockToleranceMs);
  if (times.length === 0) return { revision, timeMs: undefined, earliestMs: -Infinity, latestMs: Infinity };
  const isPlausible = proposedMs <= Math.min(appliedMs, nowMs) + clockToleranceMs;
  return {
    revision,
    timeMs: Math.min(...times),
    earliestMs: isPlausible ? proposedMs : -Infinity,
    latestMs: Math.max(...times),
  };
}

/** Reads the stamp of each change of a file, without parsing the rest of its line. */
export function* stampsIn(content: Buffer, nowMs: number): Generator<Stamp> {
  const pattern =
    /^\{"time":"([\d:.TZ-]{24})","type":"(?:change","slot":(\d{1,16}),"revision":(\d{1,16}),|applied","changeSlot":(\d{1,16})\})/gm;
  let applied: { readonly slot: string | undefined; readonly timeMs: number } | undefined;
  for (const [, time = '', slot, revision, changeSlot] of content.toString('latin1').matchAll(pattern)) {
    const timeMs = parseTime(time);
    if (slot === undefined) applied = { slot: changeSlot, timeMs };
    else yield stampOf(Number(revision), timeMs, applied?.slot === slot ? applied.timeMs : timeMs, nowMs);
  }
}
