import { countZeroSectors, isZero, isZeroUpToOneBit, sectorBytes } from '../bytes.js';
import { StorageDamage } from '../errors.js';
import { frameBytes, readFrameHeader, readPayload, type FrameHeader } from './frame.js';

/** A frame found in a segment. */
export interface ScannedFrame {
  readonly header: FrameHeader;
  /** Offset in the segment, in bytes. */
  readonly offset: number;
  /** Size on disk, in bytes. */
  readonly length: number;
  /** Encoded records; undefined if their checksum is wrong although the header is valid. */
  readonly payload: Buffer | undefined;
}

/** The frames of one segment. */
export interface SegmentScan {
  readonly frames: readonly ScannedFrame[];
  /** Offset of the end of the last frame. */
  readonly end: number;
}

/** A segment's content and the expectations for its frames. */
export interface SegmentBytes {
  readonly file: string;
  readonly bytes: Uint8Array;
  /** Checksum seed of the data directory. */
  readonly seed: number;
  readonly firstLsn: number;
  readonly previousChecksum: number;
  /** Valid end according to the next segment; undefined for the last segment. */
  readonly end: number | undefined;
}

/** Content found at the offset of the next frame. */
type ScanResult =
  | { readonly kind: 'frame'; readonly frame: ScannedFrame }
  | { readonly kind: 'end' }
  /** An incomplete last write, which is discarded. */
  | { readonly kind: 'torn' };

class SegmentScanner {
  readonly #segment: SegmentBytes;
  readonly #limit: number;
  readonly #frames: ScannedFrame[] = [];
  #offset = sectorBytes;

  constructor(segment: SegmentBytes) {
    this.#segment = segment;
    this.#limit = segment.end ?? segment.bytes.length;
  }

  scan(): SegmentScan {
    while (this.#offset < this.#limit) {
      const found = this.#next();
      if (found.kind !== 'frame') break;
      this.#frames.push(found.frame);
      this.#offset += found.frame.length;
    }
    return { frames: this.#frames, end: this.#offset };
  }

  #next(): ScanResult {
    const { bytes, seed, end } = this.#segment;
    const sector = bytes.subarray(this.#offset, this.#offset + sectorBytes);
    const header = readFrameHeader(sector, seed);
    if (header === undefined) {
      if (end === undefined && isZeroUpToOneBit(sector)) return this.#endOfLog();
      throw this.#damage('there is neither a frame nor the end of the log');
    }
    this.#checkPosition(header);
    const length = frameBytes(header.payloadBytes);
    if (this.#offset + length > this.#limit) {
      throw this.#damage(`a frame of ${length} bytes extends past the ${this.#limit} bytes in use`);
    }
    const payload = readPayload(bytes.subarray(this.#offset, this.#offset + length), header, seed);
    const frame: ScannedFrame = { header, offset: this.#offset, length, payload };
    if (payload === undefined && end === undefined && !this.#isFollowed(frame))
      return this.#checkLastFrame(frame);
    return { kind: 'frame', frame };
  }

  /** LSN and checksum chain reveal lost, duplicate and misdirected frames. */
  #checkPosition(header: FrameHeader): void {
    const expected = this.#expectedLsn();
    const previous = this.#frames.at(-1)?.header.checksum ?? this.#segment.previousChecksum;
    if (header.lsn !== expected) throw this.#damage(`found frame ${header.lsn} instead of frame ${expected}`);
    if (header.previousChecksum !== previous) {
      throw this.#damage(`frame ${header.lsn} does not continue the checksum chain`);
    }
  }

  #expectedLsn(): number {
    return (this.#frames.at(-1)?.header.lsn ?? this.#segment.firstLsn - 1) + 1;
  }

  #isFollowed({ header, offset, length }: ScannedFrame): boolean {
    const following = this.#segment.bytes.subarray(offset + length, offset + length + sectorBytes);
    const next = readFrameHeader(following, this.#segment.seed);
    return next?.lsn === header.lsn + 1 && next.previousChecksum === header.checksum;
  }

  /** Handles a zero sector. Data behind it is a torn write, unless it contains a valid frame. */
  #endOfLog(): ScanResult {
    const next = this.#offset + sectorBytes;
    if (isZero(this.#segment.bytes.subarray(next))) return { kind: 'end' };
    this.#rejectFrameFrom(next, this.#expectedLsn());
    return { kind: 'torn' };
  }

  /** An invalid last frame is torn if sectors with data read as zero, else damaged (R6). */
  #checkLastFrame({ header, offset, length }: ScannedFrame): ScanResult {
    const { bytes } = this.#segment;
    this.#rejectFrameFrom(offset + sectorBytes, header.lsn);
    if (!isZero(bytes.subarray(offset + length))) {
      throw this.#damage(`frame ${header.lsn} is damaged, and the bytes after it are not zero`);
    }
    if (countZeroSectors(bytes.subarray(offset, offset + length)) > header.zeroSectors)
      return { kind: 'torn' };
    throw this.#damage(`frame ${header.lsn}, the last one, is damaged, and not by an incomplete write`);
  }

  /** A valid frame after an invalid one is damage, because each frame is synced before the next is written. */
  #rejectFrameFrom(from: number, lsn: number): void {
    const { bytes, seed } = this.#segment;
    for (let offset = from; offset < bytes.length; offset += sectorBytes) {
      const header = readFrameHeader(bytes.subarray(offset, offset + sectorBytes), seed);
      if (header !== undefined && header.lsn >= lsn) {
        throw this.#damage(`there is no valid frame, but frame ${header.lsn} follows at offset ${offset}`);
      }
    }
  }

  #damage(problem: string): StorageDamage {
    return new StorageDamage(this.#segment.file, `at offset ${this.#offset} ${problem}`);
  }
}

/**
 * Finds the frames of a segment. Except in the last segment, the frames must end exactly at `end`. An incomplete write
 * behind the last frame of the log is discarded (R6).
 * @throws StorageDamage for anything else
 */
export const scanSegment = (segment: SegmentBytes): SegmentScan => new SegmentScanner(segment).scan();
