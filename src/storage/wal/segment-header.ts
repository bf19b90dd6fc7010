import { dataViewOf } from '../../runtime/bytes.js';
import {
  asBuffer,
  checksum,
  correctFlippedBit,
  isZeroUpToOneBit,
  readUint64,
  sectorBytes,
  writeUint64,
} from '../bytes.js';
import { readHardState, writeHardState, type HardState } from './hard-state.js';

/** Format version of segments and frames. Other versions are rejected. */
export const logFormatVersion = 1;

/** Space for the cluster id in a header, in bytes of UTF-8. */
export const clusterIdLimitBytes = 256;

const magic = Buffer.from('SYNODLOG', 'latin1');
const checksumStart = 12;
const clusterIdOffset = 148;

/** Content of a segment's first sector. */
export interface SegmentHeader {
  readonly clusterId: string;
  readonly directoryId: string;
  readonly segmentBytes: number;
  readonly number: number;
  /** Starts of this data directory, including the one that opened the segment. */
  readonly bootCounter: number;
  /** LSN of the segment's first frame. */
  readonly firstLsn: number;
  /** Checksum of the frame before `firstLsn`. */
  readonly previousChecksum: number;
  /** The hard state before the segment's first frame. */
  readonly hardState: HardState;
  /** The lowest segment that belongs to the log. */
  readonly firstSegment: number;
  /** The preceding segment, and the offset of its valid end. Data behind that offset is ignored. */
  readonly predecessor: { readonly number: number; readonly end: number } | undefined;
}

/** Result of decoding the first sector of a segment. */
export type SegmentSector =
  | { readonly kind: 'valid'; readonly header: SegmentHeader }
  /** All zero: a preallocated segment. */
  | { readonly kind: 'unused' }
  | { readonly kind: 'other-version'; readonly version: number }
  | { readonly kind: 'invalid' };

export function writeSegmentHeader(header: SegmentHeader): Buffer {
  const sector = Buffer.alloc(sectorBytes);
  magic.copy(sector, 0);
  sector.writeUInt32LE(logFormatVersion, 12);
  const view = dataViewOf(sector);
  writeUint64(view, header.segmentBytes, 16);
  writeUint64(view, header.number, 24);
  writeUint64(view, header.bootCounter, 32);
  writeUint64(view, header.firstLsn, 40);
  sector.writeUInt32LE(header.previousChecksum, 48);
  writeHardState(view, header.hardState, 52);
  writeUint64(view, header.firstSegment, 104);
  writeUint64(view, header.predecessor?.number ?? 0, 112);
  writeUint64(view, header.predecessor?.end ?? 0, 120);
  sector.write(header.directoryId, 128, 16, 'hex');
  sector.writeUInt32LE(sector.write(header.clusterId, clusterIdOffset, clusterIdLimitBytes, 'utf8'), 144);
  sector.writeUInt32LE(checksum(sector.subarray(checksumStart)), 8);
  return sector;
}

function decode(source: Buffer): SegmentHeader {
  const predecessor = readUint64(source, 112);
  return {
    clusterId: source.toString('utf8', clusterIdOffset, clusterIdOffset + source.readUInt32LE(144)),
    directoryId: source.toString('hex', 128, 144),
    segmentBytes: readUint64(source, 16),
    number: readUint64(source, 24),
    bootCounter: readUint64(source, 32),
    firstLsn: readUint64(source, 40),
    previousChecksum: source.readUInt32LE(48),
    hardState: readHardState(source, 52),
    firstSegment: readUint64(source, 104),
    predecessor: predecessor === 0 ? undefined : { number: predecessor, end: readUint64(source, 120) },
  };
}

/** Decodes the first sector of a segment. Corrects a flipped bit in place. */
export function readSegmentHeader(sector: Uint8Array): SegmentSector {
  const source = asBuffer(sector);
  if (source.length < sectorBytes) return { kind: 'invalid' };
  if (isZeroUpToOneBit(source)) return { kind: 'unused' };
  const isValid = () =>
    magic.equals(source.subarray(0, magic.length)) &&
    source.readUInt32LE(8) === checksum(source.subarray(checksumStart));
  if (!correctFlippedBit(source, isValid)) return { kind: 'invalid' };
  const version = source.readUInt32LE(12);
  if (version !== logFormatVersion) return { kind: 'other-version', version };
  return { kind: 'valid', header: decode(source) };
}
