/**
 * Finds the revision that clients saw at a time, or refuses (R32). Changes become visible in the order of the log, so it suffices that one
 * change was visible by then, and that the next was not. A member whose own clock was wrong can err about its own proposals. It therefore
 * also looks for times that contradict the log, and its answer needs the agreement of the other members.
 */

import {
  FindRevisionResponse_Problem as Problem,
  type FindRevisionResponse,
} from '../../gen/synod/trail/v1/trail.js';
import { clockToleranceMs } from '../replicated-log/authors-wire.js';
import { TimeSlices } from '../runtime/time-slices.js';
import type { Disk } from '../storage/disk.js';
import type { TrailFile } from './files.js';
import { beforeFirstSlot } from './recorder.js';
import { contentOf, sectionsOf, type Source } from './search.js';
import { stampsIn, type Stamp } from './stamps.js';

const firstStampBytes = 16 * 1024;
/** How far before a change the search looks for the point at which a clock fell behind. */
const lookBack = { ms: 3_600_000, bytes: 64 * 1024 * 1024 } as const;

const refusal = (problem: Problem): FindRevisionResponse => ({ revision: 0, problem });

/** Returns the first plausible time of a file; Infinity if all of its times are wrong, and undefined if it is damaged. */
async function firstTimeIn(disk: Disk, file: TrailFile, nowMs: number): Promise<number | undefined> {
  let hasStamps = false;
  for (const limitBytes of [firstStampBytes, file.bytes]) {
    const content = await contentOf(disk, file, limitBytes);
    if (content === undefined) return undefined;
    for (const { timeMs } of stampsIn(content, nowMs)) {
      if (timeMs !== undefined) return timeMs;
      hasStamps = true;
    }
  }
  return hasStamps ? Infinity : undefined;
}

/** Whether a change in the files before one is later than a time. */
async function hasLaterChange(
  source: Source,
  before: TrailFile,
  timeMs: number,
  nowMs: number,
): Promise<boolean> {
  const slices = new TimeSlices(source.clock);
  let bytes = 0;
  for (const { file } of sectionsOf(source)) {
    if (file === undefined || file.number >= before.number) continue;
    const content = (await contentOf(source.disk, file)) ?? Buffer.alloc(0);
    let greatestMs = -Infinity;
    await slices.forEach(stampsIn(content, nowMs), ({ earliestMs }) => {
      greatestMs = Math.max(greatestMs, earliestMs);
    });
    if (greatestMs > timeMs + clockToleranceMs) return true;
    bytes += file.bytes;
    const isLongAgo = greatestMs > -Infinity && greatestMs < timeMs - lookBack.ms;
    if (isLongAgo || bytes >= lookBack.bytes) break;
  }
  return false;
}

/** Returns the revision before the first change that is later than a time, by the file with that time and its two neighbours. */
export async function findRevision(
  source: Source,
  timeMs: number,
  nowMs: number,
): Promise<FindRevisionResponse> {
  const { disk, clock } = source;
  let around: { readonly file: TrailFile; readonly toRevision: number }[] = [];
  let hasGapAfter = false;
  let hasReachedTime = false;
  for (const { file, toRevision } of sectionsOf(source)) {
    const firstMs = file && (await firstTimeIn(disk, file, nowMs));
    if (file === undefined || firstMs === undefined) {
      if (hasReachedTime) break;
      around = [];
      hasGapAfter = true;
      continue;
    }
    around = [{ file, toRevision }, ...around.slice(0, 2)];
    if (hasReachedTime) break;
    hasReachedTime = firstMs <= timeMs;
  }
  const stamps: Stamp[] = [];
  const slices = new TimeSlices(clock);
  for (const { file, toRevision } of around) {
    const content = await contentOf(disk, file);
    if (content === undefined) return refusal(Problem.GAP);
    await slices.forEach(
      stampsIn(content, nowMs),
      (stamp) => stamp.revision <= toRevision && stamps.push(stamp),
    );
  }
  const lastRevision = around.at(-1)?.toRevision ?? beforeFirstSlot.revision;
  const last = lastAmong(stamps, timeMs, hasGapAfter ? Infinity : lastRevision);
  if (typeof last === 'number') return refusal(last);
  const oldest = around[0]?.file;
  if (oldest !== undefined && (await hasLaterChange(source, oldest, last.latestMs, nowMs)))
    return refusal(Problem.CLOCKS);
  return { revision: last.revision, problem: Problem.UNSPECIFIED };
}

/** Returns the last change that was visible at a time. @param lastRevision up to which there is no change after the stamps */
function lastAmong(
  stamps: readonly Stamp[],
  timeMs: number,
  lastRevision: number,
): Pick<Stamp, 'revision' | 'latestMs'> | Problem {
  const next = stamps.find((stamp) => stamp.timeMs !== undefined && stamp.timeMs > timeMs);
  const position = next === undefined ? stamps.length : stamps.indexOf(next);
  const last = stamps[position - 1] ?? { revision: beforeFirstSlot.revision, latestMs: timeMs };
  // The records of the revisions in between are missing or damaged.
  if (last.revision < (next === undefined ? lastRevision : next.revision - 1)) return Problem.GAP;
  if (last.latestMs > timeMs + clockToleranceMs) return Problem.DELAY;
  if (next?.earliestMs === -Infinity) return Problem.CLOCKS;
  // A clock that is behind can make a change on either side of the time seem earlier than it was.
  const isContradicted = stamps.some(({ earliestMs, latestMs }, index) =>
    index < position
      ? earliestMs > last.latestMs + clockToleranceMs
      : latestMs < (next?.earliestMs ?? 0) - clockToleranceMs,
  );
  return isContradicted ? Problem.CLOCKS : last;
}

export const coversTime = ({ problem }: FindRevisionResponse): boolean => problem !== Problem.GAP;
export const isFound = ({ problem }: FindRevisionResponse): boolean => problem === Problem.UNSPECIFIED;

/**
 * Combines the answers of the members with a trail. One that has seen a wrong clock decides alone. A delay can also mean that only this
 * member was behind, so the others can outvote it.
 */
export function agreedRevision(answers: readonly FindRevisionResponse[]): FindRevisionResponse {
  if (answers.length === 0) return refusal(Problem.NO_TRAIL);
  const votes = answers.filter(coversTime);
  if (votes.length === 0) return refusal(Problem.GAP);
  if (votes.every(({ problem }) => problem === Problem.FUTURE)) return refusal(Problem.FUTURE);
  if (votes.some(({ problem }) => problem === Problem.CLOCKS)) return refusal(Problem.CLOCKS);
  const found = votes.filter(isFound);
  const agreed = found.find(
    ({ revision }) => 2 * found.filter((other) => other.revision === revision).length > votes.length,
  );
  const isDelayed = votes.some(({ problem }) => problem === Problem.DELAY);
  return agreed ?? refusal(isDelayed ? Problem.DELAY : Problem.CLOCKS);
}
