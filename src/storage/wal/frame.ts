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
import type { FrameDraft } from './append-queue.js';
import {
  foldHardState,
  hardStateBytes,
  readHardState,
  writeHardState,
  type HardState,
} from './hard-state.js';
import {
  recordHeaderBytes,
  refersToSlot,
  retainsSegment,
  totalBytes,
  writeRecordHeader,
  type RecordKind,
} from './record.js';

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

/** The state of the log after a frame, from which the next frame continues. */
export interface LogEnd extends Pick<FrameHeader, 'lsn' | 'checksum' | 'firstSegment' | 'hardState'> {
  /** As `hardState`, but with the records of a transaction that has not ended. */
  readonly pendingHardState: HardState;
}

export interface EncodedFrame extends LogEnd {
  readonly bytes: Uint8Array;
  readonly recordCount: number;
  readonly payloadBytes: number;
  /** The highest slot of a record that retains its segment; −1 if there is none. */
  readonly highestSlot: Slot;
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

/** Memory for a frame, with the views that do not depend on its length. */
function frameBuffer(length: number): { bytes: Uint8Array; view: DataView; checkedHeader: Uint8Array } {
  const bytes = new Uint8Array(2 ** Math.ceil(Math.log2(length)));
  return {
    bytes,
    view: new DataView(bytes.buffer),
    checkedHeader: bytes.subarray(checksumStart, frameHeaderBytes),
  };
}

/** Encodes frames into a shared buffer: a frame is valid until the next call of `encode`. */
export class FrameEncoder {
  #buffer = frameBuffer(64 * 1024);

  /** @param seed of the data directory's checksums */
  constructor(private readonly seed: number) {}

  encode({ records, continues, firstSegment }: FrameDraft, previous: LogEnd): EncodedFrame {
    const payloadBytes = totalBytes(records);
    const length = frameBytes(payloadBytes);
    if (this.#buffer.bytes.length < length) this.#buffer = frameBuffer(length);
    const { view, checkedHeader } = this.#buffer;
    const bytes = this.#buffer.bytes.subarray(0, length);

    let { hardState, pendingHardState } = previous;
    let isInTransaction = continues;
    let flags = continues ? flagContinues : 0;
    let firstSlot = 0;
    let lastSlot = 0;
    let highestSlot = -1;
    let end = frameHeaderBytes;
    for (const record of records) {
      const { kind, slot, payload } = record;
      writeRecordHeader(view, record, end);
      if (payload.length > 0) bytes.set(payload, end + recordHeaderBytes);
      end += recordHeaderBytes + payload.length;
      if (isIrreparable(kind)) flags |= flagIrreparable;
      if (refersToSlot(kind)) {
        if ((flags & flagNamesSlots) === 0 || slot < firstSlot) firstSlot = slot;
        if (slot > lastSlot) lastSlot = slot;
        if (slot > highestSlot && retainsSegment(kind)) highestSlot = slot;
        flags |= flagNamesSlots;
      }
      if (kind === 'begin' || kind === 'end') isInTransaction = kind === 'begin';
      pendingHardState = foldHardState(pendingHardState, record);
      if (!isInTransaction) hardState = pendingHardState;
    }
    bytes.fill(0, end);

    const lsn = previous.lsn + 1;
    firstSegment ??= previous.firstSegment;
    view.setUint32(0, magic, true);
    writeUint64(view, lsn, 8);
    view.setUint32(16, payloadBytes, true);
    view.setUint32(20, checksum(bytes.subarray(frameHeaderBytes, end), this.seed), true);
    view.setUint32(24, previous.checksum, true);
    view.setUint32(28, countZeroSectors(bytes), true);
    writeUint64(view, firstSlot, 32);
    writeUint64(view, lastSlot, 40);
    writeUint64(view, firstSegment, 48);
    view.setUint32(56, flags, true);
    writeHardState(view, hardState, hardStateOffset);
    const own = checksum(checkedHeader, this.seed);
    view.setUint32(4, own, true);
    return {
      lsn,
      checksum: own,
      firstSegment,
      hardState,
      pendingHardState,
      bytes,
      recordCount: records.length,
      payloadBytes,
      highestSlot,
    };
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
