/** A time selects the wrong revision if the archive has another clock than the user. An archive that still grows shows its clock. */

import { stat } from 'node:fs/promises';
import { basename } from 'node:path';
import type { Moment } from '../../backup/archive/archive.js';
import { listFiles, suffixes, type NamedFile } from '../../backup/archive/names.js';
import { readSegment } from '../../backup/archive/segment.js';
import { realClock } from '../../nodejs/clock.js';
import { clockToleranceMs } from '../../replicated-log/authors-wire.js';
import { checkInterruption } from '../../runtime/errors.js';
import { refused } from '../shards/calls.js';

/** A running replica appends a frame each second, so a right clock shows within this distance. */
const toleranceMs = 1.5 * clockToleranceMs;
const pollMs = 100;
const pollLimit = 25;

/** The file in which the replica that has recorded the moment would continue. */
async function lastFileOf(directory: string, { file }: Moment): Promise<NamedFile | undefined> {
  const files = await listFiles(directory, suffixes.revisions);
  return files.findLast(({ owner }) => basename(file.path).startsWith(owner));
}

function wrongClock(distanceMs: number, direction: string): Error {
  return refused(
    `the time of the archive is about ${Math.round(distanceMs / 1000)} s ${direction} the clock of this machine; name a revision that \`synod history\` shows, and set the clocks right`,
  );
}

/** A copy, or the archive of a replica that is down, ends in the past for good reason. @throws CommandFailure */
export async function checkArchiveClock(
  directory: string,
  moment: Moment,
  signal: AbortSignal,
): Promise<void> {
  let knownBytes: number | undefined;
  let firstMs: number | undefined;
  /** Of the latest frame that has arrived meanwhile. */
  let lagMs: number | undefined;
  for (let poll = 0; poll < pollLimit; poll += 1) {
    const file = await lastFileOf(directory, moment);
    const status = file && (await stat(file.path).catch(() => undefined));
    if (file !== undefined && status?.size !== knownBytes) {
      knownBytes = status?.size;
      const startMs = Date.now();
      const { timeMs = firstMs ?? 0 } = (await readSegment(file)).frames.at(-1) ?? {};
      if (timeMs > Date.now() + clockToleranceMs) throw wrongClock(timeMs - Date.now(), 'ahead of');
      if (timeMs >= startMs - toleranceMs) return;
      firstMs ??= timeMs;
      if (timeMs !== firstMs) lagMs = startMs - timeMs;
    }
    await realClock.sleep(pollMs, signal);
    checkInterruption(signal);
  }
  if (lagMs !== undefined) throw wrongClock(lagMs, 'behind');
}
