import { checksumSeed, sectorBytes } from '../../../../../src/storage/bytes.js';
import { frameBytes, readFrameHeader } from '../../../../../src/storage/wal/frame.js';
import { readSegmentHeader, type SegmentHeader } from '../../../../../src/storage/wal/segment-header.js';
import { segmentNumber } from '../../../../../src/storage/wal/segment-names.js';
import type { Image } from './image-disk.js';

export interface FrameLocation {
  readonly lsn: number;
  readonly offset: number;
  readonly length: number;
  readonly payloadBytes: number;
}

export interface SegmentLocation {
  readonly name: string;
  readonly header: SegmentHeader;
  readonly frames: readonly FrameLocation[];
  /** Offset of the end of the last frame. */
  readonly end: number;
}

/** Locates the frames in the segments of an undamaged directory. */
export function segmentsOf(image: Image): readonly SegmentLocation[] {
  const names = [...image.keys()].filter((name) => segmentNumber(name) !== undefined).sort();
  return names.flatMap((name) => {
    const bytes = image.get(name)!;
    const found = readSegmentHeader(bytes.subarray(0, sectorBytes));
    return found.kind === 'valid' ? [locateFrames(name, bytes, found.header)] : [];
  });
}

function locateFrames(name: string, bytes: Uint8Array, header: SegmentHeader): SegmentLocation {
  const seed = checksumSeed(header.directoryId);
  const frames: FrameLocation[] = [];
  let offset = sectorBytes;
  for (;;) {
    const frame = readFrameHeader(bytes.subarray(offset, offset + sectorBytes), seed);
    if (frame === undefined) return { name, header, frames, end: offset };
    const length = frameBytes(frame.payloadBytes);
    frames.push({ lsn: frame.lsn, offset, length, payloadBytes: frame.payloadBytes });
    offset += length;
  }
}
