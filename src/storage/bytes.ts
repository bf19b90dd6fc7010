import { crc32 } from '../runtime/crc32.js';

/** Disks write a sector atomically. Frames and headers begin at multiples of a sector (R6). */
export const sectorBytes = 512;

const zeros = Buffer.alloc(64 * 1024);
const twoTo32 = 2 ** 32;

export const roundUpToSectors = (length: number): number => Math.ceil(length / sectorBytes) * sectorBytes;

export function isZero(bytes: Uint8Array): boolean {
  for (let offset = 0; offset < bytes.length; offset += zeros.length) {
    const part = bytes.subarray(offset, offset + zeros.length);
    if (Buffer.compare(part, zeros.subarray(0, part.length)) !== 0) return false;
  }
  return true;
}

/** Whether at most one bit is set, as in an unused area after a bit flip. */
export function isZeroUpToOneBit(bytes: Uint8Array): boolean {
  if (isZero(bytes)) return true;
  const at = bytes.findIndex((byte) => byte !== 0);
  return isPowerOfTwo(bytes[at] ?? 0) && isZero(bytes.subarray(at + 1));
}

/** Also true for 0. */
export const isPowerOfTwo = (value: number): boolean => (value & (value - 1)) === 0;

/**
 * Makes `isValid` true by inverting one bit in place, unless it is true already. Returns whether it is true then. `isValid`
 * must compare a CRC-32 of at most 11 KiB: it detects up to three wrong bits, so an inverted bit never hides other damage of up
 * to two bits (R6).
 */
export function correctFlippedBit(bytes: Buffer, isValid: () => boolean): boolean {
  if (isValid()) return true;
  for (let offset = 0; offset < bytes.length; offset += 1) {
    const byte = bytes.readUInt8(offset);
    for (let bit = 1; bit < 256; bit *= 2) {
      bytes.writeUInt8(byte ^ bit, offset);
      if (isValid()) return true;
    }
    bytes.writeUInt8(byte, offset);
  }
  return false;
}

/** Counts the all-zero sectors of `bytes`, whose length is a multiple of a sector. */
export function countZeroSectors(bytes: Uint8Array): number {
  let count = 0;
  for (let offset = 0; offset < bytes.length; offset += sectorBytes) {
    let length = 0;
    while (length < sectorBytes && bytes[offset + length] === 0) length += 1;
    if (length === sectorBytes) count += 1;
  }
  return count;
}

/** Writes an integer from 0 to 2^53 − 1, little-endian. */
export function writeUint64(target: DataView, value: number, offset: number): void {
  target.setUint32(offset, value >>> 0, true);
  target.setUint32(offset + 4, value < twoTo32 ? 0 : Math.floor(value / twoTo32), true);
}

export const readUint64 = (source: Buffer, offset: number): number =>
  source.readUInt32LE(offset + 4) * twoTo32 + source.readUInt32LE(offset);

/**
 * Initial CRC of the frame checksums of one directory. Frames of another directory do not verify, and a client cannot
 * forge a frame inside a value without the directory id.
 */
export const checksumSeed = (directoryId: string): number => crc32(Buffer.from(directoryId, 'hex'));

export const checksum = (bytes: Uint8Array, seed = 0): number => crc32(bytes, seed);

/** Returns a `Buffer` over the same memory. */
export const asBuffer = (bytes: Uint8Array): Buffer =>
  Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength);
