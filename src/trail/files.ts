/** Finds the files of a trail, and the point at which the last one ends. */

import type { Slot } from '../replicated-log/ids.js';
import { bufferOf } from '../runtime/bytes.js';
import { crc32 } from '../runtime/crc32.js';
import type { Disk, DiskFile } from '../storage/disk.js';
import { headOf, lineStart, markOf, newline, parseLine, type Head } from './lines.js';

export interface TrailFile {
  readonly name: string;
  readonly number: number;
  /** Undefined if the file is damaged. */
  readonly head: Head | undefined;
  /** Of its complete lines. */
  readonly bytes: number;
  /** The CRC-32 that these bytes had when they were written, if it is known. */
  readonly crc?: number | undefined;
}

/** What the files have. A crash can leave only the first lines of a slot, which the replay completes. */
export interface Position {
  readonly nextSlot: Slot;
  /** The lines of `nextSlot` that are written. */
  readonly lineCount: number;
  /** The last revision whose lines are all written. */
  readonly revision: number;
}

const namePattern = /^trail-(\d{10})\.jsonl$/;
const headLimitBytes = 1024;

export const nameOf = (number: number): string => `trail-${String(number).padStart(10, '0')}.jsonl`;

export async function withFile<Value>(
  disk: Disk,
  name: string,
  use: (file: DiskFile) => Promise<Value>,
): Promise<Value> {
  const file = await disk.open(name);
  try {
    return await use(file);
  } finally {
    await file.close();
  }
}

export const readStart = (disk: Disk, name: string, bytes: number): Promise<Buffer> =>
  withFile(disk, name, async (file) => bufferOf(await file.read(0, bytes)));

function describe(disk: Disk, name: string): Promise<TrailFile> {
  return withFile(disk, name, async (file) => ({
    name,
    number: Number(namePattern.exec(name)?.[1]),
    head: headOf(parseLine(bufferOf(await file.read(0, headLimitBytes)), 0)),
    bytes: await file.size(),
  }));
}

const markNeedle = '"type":"mark"';

/** A sync follows each mark, and precedes the next write. So a file was durable through each mark that is not its last line. */
function syncedBytesOf(content: Buffer): number {
  const lastLine = lineStart(content, Math.max(0, content.length - 1));
  return Math.max(0, content.subarray(0, lastLine).lastIndexOf(markNeedle));
}

/** Cuts what a crash has left incomplete, and returns the rest. After a power cut, any sector since the last sync can be zeros. */
function cutTornEnd(disk: Disk, { name, bytes }: TrailFile): Promise<Buffer> {
  return withFile(disk, name, async (file) => {
    const content = bufferOf(await file.read(0, bytes));
    const syncedBytes = syncedBytesOf(content);
    const hole = content.indexOf(0, syncedBytes);
    const end = lineStart(content, hole < 0 ? content.length : hole);
    if (end < bytes) await file.truncate(end);
    // After a failed write or sync, also of an earlier process, the kernel can show bytes that it will never write.
    if (end > syncedBytes) await file.write(syncedBytes, content.subarray(syncedBytes, end));
    await file.datasync();
    return content.subarray(0, end);
  });
}

function positionIn(content: Buffer): Position | undefined {
  let last: Position | undefined;
  for (let start = content.length; start > 0;) {
    start = lineStart(content, start - 1);
    const line = parseLine(content, start);
    const mark = markOf(line);
    if (line === undefined || mark === undefined) continue;
    const { slot, revision } = mark;
    if (line['type'] !== 'change') return last ?? { nextSlot: slot + 1, lineCount: 0, revision };
    if (last !== undefined && slot !== last.nextSlot) return last;
    last ??= { nextSlot: slot, lineCount: 0, revision: line['continues'] === true ? revision - 1 : revision };
    last = { ...last, lineCount: last.lineCount + 1 };
  }
  return last;
}

export interface FoundFiles {
  /** Oldest first. */
  readonly files: TrailFile[];
  /** Undefined without a usable file. */
  readonly end:
    | {
        readonly position: Position;
        readonly directory: string;
        readonly logFrame: number;
        /** Whether the last file differs from what was written, in a way that no crash explains. */
        readonly isAltered: boolean;
      }
    | undefined;
}

export async function recoverFiles(disk: Disk): Promise<FoundFiles> {
  const found: TrailFile[] = [];
  for (const name of await disk.list()) if (namePattern.test(name)) found.push(await describe(disk, name));
  const files = found.map((file, index): TrailFile => ({
    ...file,
    crc: found[index + 1]?.head?.previousCrc,
  }));
  for (let last = files.pop(); last !== undefined; last = files.pop()) {
    const content = await cutTornEnd(disk, last);
    if (content.includes(newline)) {
      await disk.syncDirectory();
      const position = positionIn(content);
      const lastMark = lineStart(content, Math.max(0, content.lastIndexOf(markNeedle)));
      const mark = parseLine(content, lastMark);
      const logFrame = markOf(mark)?.logFrame ?? 0;
      // A mark has the checksum of the bytes before it.
      const markedCrc = mark?.['crc'];
      const foundCrc = crc32(content);
      const crc =
        typeof markedCrc === 'number' ? crc32(content.subarray(lastMark), markedCrc >>> 0) : foundCrc;
      files.push({ ...last, bytes: content.length, crc });
      const isAltered = crc !== foundCrc || content.includes(0);
      return {
        files,
        end: last.head && position && { position, directory: last.head.directory, logFrame, isAltered },
      };
    }
    await disk.remove(last.name);
  }
  return { files, end: undefined };
}
