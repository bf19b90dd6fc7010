import type { Slot } from '../../replicated-log/ids.js';
import { bufferOf } from '../../runtime/bytes.js';
import type { LogPart } from '../../storage/backlog-files.js';
import { crc32 } from '../../runtime/crc32.js';

/** The content of a part has each value after its length, which is little-endian. */
const lengthBytes = 4;

export function packPart(firstSlot: Slot, values: readonly Uint8Array[]): LogPart {
  const content = Buffer.allocUnsafe(values.reduce((sum, { length }) => sum + lengthBytes + length, 0));
  let offset = 0;
  for (const value of values) {
    offset = content.writeUInt32LE(value.length, offset);
    content.set(value, offset);
    offset += value.length;
  }
  return { firstSlot, through: firstSlot + values.length - 1, content, crc: crc32(content) };
}

/** @throws Error if the part is damaged */
export function valuesOfPart({ firstSlot, through, content, crc }: LogPart): Uint8Array[] {
  const bytes = bufferOf(content);
  const values: Uint8Array[] = [];
  let offset = 0;
  while (offset + lengthBytes <= bytes.length) {
    const start = offset + lengthBytes;
    offset = start + bytes.readUInt32LE(offset);
    values.push(bytes.subarray(start, offset));
  }
  if (crc32(bytes) === crc && offset === bytes.length && values.length === through - firstSlot + 1)
    return values;
  throw new Error(`the log from slot ${firstSlot} through ${through} is damaged`);
}
