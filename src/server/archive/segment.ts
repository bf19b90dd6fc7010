import { Frame, Opening } from '../../../gen/synod/archive/v1/archive.js';
import { errorMessage } from '../../runtime/errors.js';
import type { NamedFile } from './names.js';
import { archiveFormat, recordsIn } from './records.js';

export type FrameTime = Pick<Frame, 'timeMs' | 'through' | 'isCurrent'>;

/** What is intact of one file of revisions. */
export interface Segment extends NamedFile {
  /** Undefined if not even that is intact. */
  readonly opening: Opening | undefined;
  readonly frames: readonly FrameTime[];
  /** The last revision that it has. */
  readonly through: number;
  readonly problem: string | undefined;
}

/** @param frameLimit stops after this many frames */
export async function readSegment(file: NamedFile, frameLimit = Infinity): Promise<Segment> {
  const frames: FrameTime[] = [];
  let opening: Opening | undefined;
  let problem: string | undefined;
  try {
    for await (const { head } of recordsIn(file)) {
      if (opening === undefined) {
        const read = Opening.decode(head);
        if (read.format !== archiveFormat)
          throw new RangeError(`its format ${read.format} is of a later release`);
        opening = read;
      } else {
        const { timeMs, through, isCurrent } = Frame.decode(head);
        frames.push({ timeMs, through, isCurrent });
      }
      if (frames.length >= frameLimit) break;
    }
  } catch (error) {
    problem = errorMessage(error);
  }
  return {
    ...file,
    opening,
    frames,
    problem,
    through: frames.at(-1)?.through ?? opening?.afterRevision ?? 0,
  };
}
