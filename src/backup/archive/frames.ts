import { BinaryReader } from '@bufbuild/protobuf/wire';
import { Frame } from '../../../gen/synod/archive/v1/archive.js';
import { MovedVersion } from '../../../gen/synod/shard/v1/state.js';
import { toBinaryString } from '../../runtime/bytes.js';
import type { ImportedChange } from '../../state/mvcc/import.js';
import { SnapshotError } from '../restore/errors.js';
import type { SavedFile } from '../restore/reader.js';
import { recordsIn } from './records.js';
import type { FrameTime, Segment } from './segment.js';

/** What a restore reads. */
export interface ReplayRange {
  readonly backup: SavedFile;
  /** From the file of the backup to the end of its stretch. */
  readonly segments: readonly Segment[];
  /** The frame that has the revision. */
  readonly last: FrameTime;
  readonly revision: number;
  /** Users and leases are those at the time of the frame, instead of those at the write of the revision. */
  readonly isTime: boolean;
}

/** A replica that is up to date writes a frame each second. */
const onTimeMs = 1500;

/** Whether the replica was up to date both before and after the revision. */
export function wasOnTime({ segments, last }: ReplayRange): boolean {
  const frames = segments.flatMap((segment) => segment.frames);
  const before = frames[frames.indexOf(last) - 1] ?? last;
  return before.isCurrent && last.isCurrent && Math.abs(last.timeMs - before.timeMs) <= onTimeMs;
}

/** The records of some files through a frame, which they had when they were verified. Default: through the last one. */
export async function* recordsThrough(
  segments: readonly Segment[],
  last = segments.findLast(({ frames }) => frames.length > 0)?.frames.at(-1),
): AsyncGenerator<{ readonly frame: Frame; readonly body: Buffer }> {
  for (const segment of segments) {
    const { frames } = segment;
    // The first record is the opening. Those after the verified ones are damaged, or were appended since.
    let index = -1;
    for await (const { head, body } of frames.length === 0 ? [] : recordsIn(segment)) {
      if (index >= 0) yield { frame: Frame.decode(head), body };
      if (frames[index] === last) return;
      if ((index += 1) === frames.length) break;
    }
    if (frames.length > 0 && index < frames.length) break;
  }
  throw new SnapshotError('a file of the archive has changed while it was read');
}

/** Decodes a message `Changes` one change at a time, because a frame has whole revisions of any size. */
export function* changesIn(body: Buffer): Generator<MovedVersion> {
  for (const reader = new BinaryReader(body); reader.pos < reader.len;) {
    const [field, type] = reader.tag();
    if (field === 1) yield MovedVersion.decode(reader.bytes());
    else reader.skip(type);
  }
}

/** The archived changes after a revision, through that of the range. */
export async function* changesAfter(
  { segments, last, revision }: ReplayRange,
  afterRevision: number,
): AsyncGenerator<ImportedChange> {
  let through = afterRevision;
  for await (const { frame, body } of recordsThrough(segments, last)) {
    for (const { key, value, lease, ...numbers } of changesIn(body))
      if (numbers.modRevision > through && numbers.modRevision <= revision)
        yield { ...numbers, lease, key: toBinaryString(key), value: toBinaryString(value) };
    through = Math.max(through, frame.through);
  }
}
