import type { Slot } from '../../replicated-log/ids.js';
import {
  asBuffer,
  checksum,
  correctFlippedBit,
  countZeroSectors,
  isPowerOfTwo,
  readUint64,
  roundUpToSectors,
  writeUint64,
} from '../bytes.js';
import { hardStateBytes, readHardState, writeHardState, type HardState } from './hard-state.js';
import { recordBytes, refersToSlot, writeRecord, type LogRecord, type RecordKind } from './record.js';

/** Size of a frame's header. */
export const frameHeaderBytes = 128;

const magic = 0x464e5953;
const checksumStart = 8;
const hardStateOffset = 60;
const flagNamesSlots = 1;
const flagIrreparable = 2;
const flagContinues = 4;

/** The slots that a frame's records refer to. */
export interface SlotRange {
  readonly firstSlot: Slot;
  readonly lastSlot: Slot;
}

/** Header of a frame, in its first sector (R6). */
export interface FrameHeader {
  /** Log sequence number: frames are numbered from 1. */
  readonly lsn: number;
  readonly payloadBytes: number;
  readonly payloadChecksum: number;
  /** Checksum of this header; stored in the next frame as `previousChecksum`. */
  readonly checksum: number;
  readonly previousChecksum: number;
  /** Sectors that contain only zeros when written correctly. More zero sectors indicate a torn write. */
  readonly zeroSectors: number;
  readonly slots: SlotRange | undefined;
  /** Whether a record cannot be recovered from elsewhere. The replica does not start if such a frame is damaged. */
  readonly irreparable: boolean;
  /** Whether the first record belongs to a transaction begun in an earlier frame. */
  readonly continues: boolean;
  /** The lowest segment that belongs to the log. */
  readonly firstSegment: number;
  /** The hard state after this frame. */
  readonly hardState: HardState;
}

export interface FrameContent {
  readonly lsn: number;
  readonly previousChecksum: number;
  readonly continues: boolean;
  readonly firstSegment: number;
  readonly hardState: HardState;
  readonly records: readonly LogRecord[];
}

/** Kinds that cannot be recovered from other replicas or from a later hard state. */
const isIrreparable = (kind: RecordKind): boolean =>
  kind === 'range-promise' ||
  kind === 'truncate' ||
  kind === 'hard' ||
  kind === 'pin' ||
  kind === 'continuation' ||
  kind === 'begin' ||
  kind === 'end';

/** Size on disk of a frame with `payloadBytes` of records. */
export const frameBytes = (payloadBytes: number): number => roundUpToSectors(frameHeaderBytes + payloadBytes);

function slotsOf(records: readonly LogRecord[]): SlotRange | undefined {
  let firstSlot = Infinity;
  let lastSlot = -1;
  for (const { kind, slot } of records) {
    if (!refersToSlot(kind)) continue;
    firstSlot = Math.min(firstSlot, slot);
    lastSlot = Math.max(lastSlot, slot);
  }
  return lastSlot < 0 ? undefined : { firstSlot, lastSlot };
}

function flagsOf(content: FrameContent, slots: SlotRange | undefined): number {
  return (
    (slots === undefined ? 0 : flagNamesSlots) |
    (content.records.some(({ kind }) => isIrreparable(kind)) ? flagIrreparable : 0) |
    (content.continues ? flagContinues : 0)
  );
}

/** Encodes frames into a shared buffer: a frame is valid until the next call of `encode`. */
export class FrameEncoder {
  #buffer = Buffer.alloc(roundUpToSectors(64 * 1024));

  /** @param seed of the data directory's checksums */
  constructor(private readonly seed: number) {}

  encode(content: FrameContent): { readonly bytes: Uint8Array; readonly checksum: number } {
    const payloadBytes = content.records.reduce((sum, record) => sum + recordBytes(record), 0);
    const length = frameBytes(payloadBytes);
    if (this.#buffer.length < length) this.#buffer = Buffer.alloc(2 ** Math.ceil(Math.log2(length)));
    const frame = this.#buffer.subarray(0, length);
    let end = frameHeaderBytes;
    for (const record of content.records) end = writeRecord(frame, record, end);
    frame.fill(0, end);
    return { bytes: frame, checksum: this.#writeHeader(frame, content, end) };
  }

  #writeHeader(frame: Buffer, content: FrameContent, end: number): number {
    const slots = slotsOf(content.records);
    frame.fill(0, 0, frameHeaderBytes);
    frame.writeUInt32LE(magic, 0);
    writeUint64(frame, content.lsn, 8);
    frame.writeUInt32LE(end - frameHeaderBytes, 16);
    frame.writeUInt32LE(checksum(frame.subarray(frameHeaderBytes, end), this.seed), 20);
    frame.writeUInt32LE(content.previousChecksum, 24);
    frame.writeUInt32LE(countZeroSectors(frame), 28);
    writeUint64(frame, slots?.firstSlot ?? 0, 32);
    writeUint64(frame, slots?.lastSlot ?? 0, 40);
    writeUint64(frame, content.firstSegment, 48);
    frame.writeUInt32LE(flagsOf(content, slots), 56);
    writeHardState(frame, content.hardState, hardStateOffset);
    const own = checksum(frame.subarray(checksumStart, frameHeaderBytes), this.seed);
    frame.writeUInt32LE(own, 4);
    return own;
  }
}

/**
 * Returns undefined if `sector` does not begin with a frame header whose checksum is right. Corrects a flipped bit of the
 * header in place.
 */
export function readFrameHeader(sector: Uint8Array, seed: number): FrameHeader | undefined {
  const source = asBuffer(sector.subarray(0, frameHeaderBytes));
  if (source.length < frameHeaderBytes || !isPowerOfTwo(source.readUInt32LE(0) ^ magic)) return undefined;
  const isValid = () =>
    source.readUInt32LE(0) === magic &&
    source.readUInt32LE(4) === checksum(source.subarray(checksumStart), seed);
  if (!correctFlippedBit(source, isValid)) return undefined;
  const flags = source.readUInt32LE(56);
  return {
    lsn: readUint64(source, 8),
    payloadBytes: source.readUInt32LE(16),
    payloadChecksum: source.readUInt32LE(20),
    checksum: source.readUInt32LE(4),
    previousChecksum: source.readUInt32LE(24),
    zeroSectors: source.readUInt32LE(28),
    slots:
      (flags & flagNamesSlots) === 0
        ? undefined
        : { firstSlot: readUint64(source, 32), lastSlot: readUint64(source, 40) },
    irreparable: (flags & flagIrreparable) !== 0,
    continues: (flags & flagContinues) !== 0,
    firstSegment: readUint64(source, 48),
    hardState: readHardState(source, hardStateOffset),
  };
}

/** Returns the encoded records of `frame`, or undefined if their checksum is wrong. */
export function readPayload(frame: Uint8Array, header: FrameHeader, seed: number): Buffer | undefined {
  const payload = asBuffer(frame).subarray(frameHeaderBytes, frameHeaderBytes + header.payloadBytes);
  return checksum(payload, seed) === header.payloadChecksum ? payload : undefined;
}

if (hardStateOffset + hardStateBytes > frameHeaderBytes)
  throw new Error('the hard state does not fit into the frame header');
