import { BinaryReader } from '@bufbuild/protobuf/wire';
import { Frame } from '../../../gen/synod/archive/v1/archive.js';
import { MovedVersion } from '../../../gen/synod/shard/v1/state.js';
import { toBinaryString } from '../../runtime/bytes.js';
import { decodeAdministration } from '../../state/codec/administration-wire.js';
import type { ImportedChange } from '../../state/mvcc/import.js';
import type { SavedFile } from '../saved-file.js';
import { SnapshotError } from '../snapshot-load.js';
import { recordsIn } from './records.js';
import type { FrameTime, Segment } from './segment.js';

/** The records of some files through a frame, which they had when they were verified. */
async function* recordsThrough(
  segments: readonly Segment[],
  last: FrameTime,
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
function* changesIn(body: Buffer): Generator<MovedVersion> {
  for (const reader = new BinaryReader(body); reader.pos < reader.len;) {
    const [field, type] = reader.tag();
    if (field === 1) yield MovedVersion.decode(reader.bytes());
    else reader.skip(type);
  }
}

/** Continues a backup with the archived changes through a revision, which is in the frame `last`. */
export async function replayed(
  backup: SavedFile,
  segments: readonly Segment[],
  last: FrameTime,
  revision: number,
): Promise<SavedFile> {
  let { auth } = backup;
  const leases = new Map(backup.leases.map(({ id, ttlSeconds }) => [id, ttlSeconds]));
  for await (const { frame } of recordsThrough(segments, last)) {
    // The file begins a little before its backup.
    const archived = frame.administration && decodeAdministration(frame.administration).auth;
    if (archived && archived.revision >= backup.auth.revision) auth = archived;
    for (const { id, ttlSeconds } of frame.leases)
      if (ttlSeconds > 0) leases.set(id, ttlSeconds);
      else if (frame.through <= revision) leases.delete(id);
  }
  async function* changes(saved: AsyncIterable<ImportedChange>): AsyncGenerator<ImportedChange> {
    yield* saved;
    let through = backup.revision;
    for await (const { frame, body } of recordsThrough(segments, last)) {
      for (const { key, value, lease, ...numbers } of changesIn(body))
        if (numbers.modRevision > through && numbers.modRevision <= revision)
          yield { ...numbers, lease, key: toBinaryString(key), value: toBinaryString(value) };
      through = Math.max(through, frame.through);
    }
  }
  return {
    ...{ ...backup, revision, auth },
    leases: Array.from(leases, ([id, ttlSeconds]) => ({ id, ttlSeconds })),
    readChanges: (use) => backup.readChanges((saved) => use(changes(saved))),
  };
}
