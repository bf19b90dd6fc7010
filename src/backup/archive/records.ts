/**
 * A file of the archive is a sequence of records. Each begins with four numbers of 32 bits: the lengths of its head and its body, the
 * CRC-32 of both, and the CRC-32 of these three. The last checksum distinguishes a damaged length from a write that a crash has cut short.
 */

import type { ReadableFile } from '../../etcd-data/bolt-reader.js';
import { readable } from '../../etcd-data/file.js';
import { crc32 } from '../../runtime/crc32.js';
import type { NamedFile } from './names.js';

const at = { headBytes: 0, bodyBytes: 4, contentCrc: 8, ownCrc: 12, content: 16 } as const;
const blockBytes = 1024 * 1024;
/** A power cut tears only the last write, which is far shorter. The limit bounds the time that a padded file costs. */
const tornLimitBytes = 256 * 2 ** 20;

export const archiveFormat = 1;

export function encodeRecord(head: Uint8Array, body: readonly Uint8Array[] = []): Buffer {
  const record = Buffer.concat([Buffer.alloc(at.content), head, ...body]);
  record.writeUInt32LE(head.length, at.headBytes);
  record.writeUInt32LE(record.length - at.content - head.length, at.bodyBytes);
  record.writeUInt32LE(crc32(record.subarray(at.content)), at.contentCrc);
  record.writeUInt32LE(crc32(record.subarray(0, at.ownCrc)), at.ownCrc);
  return record;
}

export class DamagedRecord extends Error {
  constructor(offset: number) {
    super(`it is damaged at byte ${offset}`);
    this.name = 'DamagedRecord';
  }
}

/**
 * After a power cut, a file can have its new length but zeros in place of its last bytes.
 * @param end of the bytes at `offset` whose checksum is wrong
 * @throws DamagedRecord unless the zeros at the end of the file reach into these bytes
 */
async function requireTornEnd(file: ReadableFile, offset: number, end: number): Promise<void> {
  if (file.bytes - end > tornLimitBytes) throw new DamagedRecord(offset);
  for (let start = end - 1; start < file.bytes; start += blockBytes) {
    const block = await file.read(start, Math.min(blockBytes, file.bytes - start));
    if (!block.equals(Buffer.alloc(block.length))) throw new DamagedRecord(offset);
  }
}

/** Ends before a record that is incomplete. `end` is the offset after a record. @throws DamagedRecord */
export async function* recordsIn({ files, path }: Pick<NamedFile, 'files' | 'path'>): AsyncGenerator<{
  readonly head: Buffer;
  readonly body: Buffer;
  readonly end: number;
}> {
  const handle = await files.open(path);
  try {
    const file = await readable(handle);
    let [offset, block]: [number, Buffer] = [0, Buffer.alloc(0)];
    const peek = async (length: number): Promise<Buffer | undefined> => {
      if (offset + length > file.bytes) return undefined;
      if (block.length < length)
        block = await file.read(offset, Math.max(length, Math.min(blockBytes, file.bytes - offset)));
      return block.subarray(0, length);
    };
    for (let start = await peek(at.content); start !== undefined; start = await peek(at.content)) {
      if (crc32(start.subarray(0, at.ownCrc)) !== start.readUInt32LE(at.ownCrc)) {
        await requireTornEnd(file, offset, offset + at.content);
        return;
      }
      const bodyStart = at.content + start.readUInt32LE(at.headBytes);
      const record = await peek(bodyStart + start.readUInt32LE(at.bodyBytes));
      if (record === undefined) return;
      if (crc32(record.subarray(at.content)) !== start.readUInt32LE(at.contentCrc)) {
        await requireTornEnd(file, offset, offset + record.length);
        return;
      }
      yield {
        head: record.subarray(at.content, bodyStart),
        body: record.subarray(bodyStart),
        end: offset + record.length,
      };
      [offset, block] = [offset + record.length, block.subarray(record.length)];
    }
  } finally {
    await handle.close();
  }
}
