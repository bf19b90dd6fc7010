import type { Slot } from '../../replicated-log/ids.js';
import { dataViewOf } from '../../runtime/bytes.js';
import { StorageDamage } from '../errors.js';
import { crc32 } from '../../runtime/crc32.js';

/** The header fills the first sector of a snapshot file. */
export const headerBytes = 512;
export const chunkHeaderBytes = 16;
export const footerBytes = 24;
/** Upper bound of a chunk's content. */
export const chunkLimitBytes = 256 * 1024;

/** A snapshot saved by a client of etcd ends with a SHA-256 hash, which follows a whole number of sectors. */
export const hashBytes = 32;
export const hashPadding = (snapshotBytes: number): number =>
  (headerBytes - (snapshotBytes % headerBytes)) % headerBytes;

const magic = Buffer.from('SYNODSNP');
const formatVersion = 1;

const remedy =
  'The snapshot is not used. Replace it with an older one from which the log continues, one from another replica, or an intact ' +
  'copy of this file';

export const snapshotDamage = (file: string, offset: number, problem: string): StorageDamage =>
  new StorageDamage(file, `at byte ${offset}: ${problem}`, remedy);

/** Numbers snapshots by their last slot plus one. 0 is the snapshot of the initial state. */
export const snapshotNumber = (through: Slot | undefined): number =>
  through === undefined ? 0 : through + 1;

/** Inverse of `snapshotNumber`. */
export const throughSlot = (number: number): Slot | undefined => (number === 0 ? undefined : number - 1);

/** Stores the CRC-32 of the preceding bytes in the last four bytes. */
function writeChecksum(bytes: Uint8Array): Uint8Array {
  dataViewOf(bytes).setUint32(bytes.length - 4, crc32(bytes.subarray(0, -4)), true);
  return bytes;
}

const hasValidChecksum = (bytes: Uint8Array): boolean =>
  dataViewOf(bytes).getUint32(bytes.length - 4, true) === crc32(bytes.subarray(0, -4));

export function encodeHeader(number: number): Uint8Array {
  const bytes = new Uint8Array(headerBytes);
  bytes.set(magic);
  const view = dataViewOf(bytes);
  view.setUint32(8, formatVersion, true);
  view.setBigUint64(16, BigInt(number), true);
  return writeChecksum(bytes);
}

/** Whether a file that begins with these bytes is meant to be a snapshot. */
export const hasSnapshotMagic = (bytes: Uint8Array): boolean => magic.equals(bytes.subarray(0, magic.length));

/** Returns the snapshot's number. @throws StorageDamage */
export function decodeHeader(bytes: Uint8Array, file: string): number {
  if (!hasSnapshotMagic(bytes)) {
    throw snapshotDamage(
      file,
      0,
      `the file does not begin with ${magic.toString()}, so it is not a snapshot`,
    );
  }
  if (!hasValidChecksum(bytes)) throw snapshotDamage(file, 0, 'header checksum mismatch');
  const view = dataViewOf(bytes);
  const version = view.getUint32(8, true);
  if (version !== formatVersion) {
    const problem = `the format version is ${version}, but this version of Synod reads only version ${formatVersion}`;
    throw new StorageDamage(file, problem, 'Read it with the version of Synod that wrote it');
  }
  const number = Number(view.getBigUint64(16, true));
  if (!Number.isSafeInteger(number)) throw snapshotDamage(file, 16, `${number} is not a slot`);
  return number;
}

export interface ChunkHeader {
  /** Bytes of content, from 1 to `chunkLimitBytes`. */
  readonly length: number;
  /** Index of the chunk in its file, from 0. */
  readonly number: number;
  readonly contentCrc: number;
}

export function encodeChunkHeader({ length, number, contentCrc }: ChunkHeader): Uint8Array {
  const bytes = new Uint8Array(chunkHeaderBytes);
  const view = dataViewOf(bytes);
  view.setUint32(0, length, true);
  view.setUint32(4, number, true);
  view.setUint32(8, contentCrc, true);
  return writeChecksum(bytes);
}

/** Returns `undefined` if the checksum is wrong. */
export function decodeChunkHeader(bytes: Uint8Array): ChunkHeader | undefined {
  if (!hasValidChecksum(bytes)) return undefined;
  const view = dataViewOf(bytes);
  return {
    length: view.getUint32(0, true),
    number: view.getUint32(4, true),
    contentCrc: view.getUint32(8, true),
  };
}

/** Chunks are never empty, so a length of zero marks the footer. */
export const isFooter = (bytes: Uint8Array): boolean => dataViewOf(bytes).getUint32(0, true) === 0;

/** Totals over all chunks, stored in the footer. */
export interface ChunkTotals {
  readonly chunks: number;
  readonly contentBytes: number;
  /** CRC-32 over the CRC-32 of every chunk's content, four bytes each. */
  readonly crc: number;
}

export const emptyTotals: ChunkTotals = { chunks: 0, contentBytes: 0, crc: 0 };

export function addChunk(totals: ChunkTotals, { length, contentCrc }: ChunkHeader): ChunkTotals {
  const bytes = new Uint8Array(4);
  dataViewOf(bytes).setUint32(0, contentCrc, true);
  return {
    chunks: totals.chunks + 1,
    contentBytes: totals.contentBytes + length,
    crc: crc32(bytes, totals.crc),
  };
}

/** Readers compute the footer from the chunks and compare. */
export function encodeFooter({ chunks, contentBytes, crc }: ChunkTotals): Uint8Array {
  const bytes = new Uint8Array(footerBytes);
  const view = dataViewOf(bytes);
  view.setUint32(4, chunks, true);
  view.setBigUint64(8, BigInt(contentBytes), true);
  view.setUint32(16, crc, true);
  return writeChecksum(bytes);
}
