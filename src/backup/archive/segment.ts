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
  readonly bytes: number;
  readonly problem: string | undefined;
}

export const chainBytesThrough = ({ opening, bytes }: Segment): number => (opening?.afterBytes ?? 0) + bytes;

/**
 * Whether nothing is missing between two files. They can overlap, because a write that has failed is repeated in the next file. Revisions
 * alone would not reveal the loss of frames that change only users or leases.
 */
export const continues = ({ opening }: Segment, last: Segment): boolean =>
  opening !== undefined &&
  opening.chain === last.opening?.chain &&
  opening.afterRevision <= last.through &&
  opening.afterBytes <= chainBytesThrough(last);

/** @param frameLimit stops after this many frames */
export async function readSegment(file: NamedFile, frameLimit = Infinity): Promise<Segment> {
  const frames: FrameTime[] = [];
  let opening: Opening | undefined;
  let problem: string | undefined;
  let bytes = 0;
  try {
    for await (const { head, end } of recordsIn(file)) {
      if (opening === undefined) {
        const read = Opening.decode(head);
        // The time of a frame decodes as a format, but only an opening names a cluster.
        if (read.format !== archiveFormat && read.clusterId === '')
          throw new Error('its beginning is missing');
        if (read.format !== archiveFormat)
          throw new RangeError(`its format ${read.format} is of a later release`);
        opening = read;
      } else {
        const { timeMs, through, isCurrent } = Frame.decode(head);
        frames.push({ timeMs, through, isCurrent });
      }
      bytes = end;
      if (frames.length >= frameLimit) break;
    }
  } catch (error) {
    problem = errorMessage(error);
  }
  return {
    ...file,
    opening,
    frames,
    bytes,
    problem,
    through: frames.at(-1)?.through ?? opening?.afterRevision ?? 0,
  };
}
