import type { Slot } from '../../replicated-log/ids.js';
import { sectorBytes } from '../bytes.js';
import { StorageDamage } from '../errors.js';
import { fileSize, syncDirectory } from '../file-operations.js';
import { FrameReader } from './frame-reader.js';
import { initialHardState, type HardState } from './hard-state.js';
import type { LogSettings } from './options.js';
import type { LogRecord } from './record.js';
import { readSegmentChain, type ChainSegment, type SegmentChain } from './segment-chain.js';
import { createSegment, recycleAsReserve, removeTemporaryFiles } from './segment-files.js';
import type { SegmentHeader } from './segment-header.js';
import { isReserve, segmentName, segmentNumber } from './segment-names.js';
import type { ScannedFrame } from './segment-scan.js';
import { highestSlotIn, type ResumePoint, type SegmentInfo } from './segment-writer.js';

/** Content of an existing log. */
export interface RecoveredLog {
  /** All records of the intact frames, in order. */
  readonly records: readonly LogRecord[];
  readonly hardState: HardState;
  readonly lastLsn: number;
  /** Starts of this data directory, including this one. */
  readonly bootCounter: number;
  /**
   * Slots that records in damaged frames refer to. The replica must not promise or vote at or below `lastSlot` until
   * these slots are decided or covered by a snapshot (R6).
   */
  readonly damage: { readonly firstSlot: Slot; readonly lastSlot: Slot } | undefined;
}

/** A log that is ready for appends. */
export interface OpenedLog {
  readonly settings: LogSettings;
  readonly start: ResumePoint;
  readonly recovered: RecoveredLog;
  /** Numbers of the reserve files. */
  readonly reserve: readonly number[];
}

interface LastFrame {
  readonly frame: ScannedFrame;
  /** The hard state before the frame. */
  readonly hardStateBefore: HardState;
}

class LogReader {
  readonly frames = new FrameReader();
  readonly segments: SegmentInfo[] = [];
  /** The last frame of the last segment. */
  last: LastFrame | undefined;

  readSegment(segment: ChainSegment): void {
    const { frames } = this;
    const file = segmentName(segment.header.number);
    let highestSlot: Slot = -1;
    frames.hardState = segment.header.hardState;
    this.last = undefined;
    for (const frame of segment.scan.frames) {
      this.last = { frame, hardStateBefore: frames.hardState };
      const records = frames.read(file, frame);
      highestSlot = highestSlotIn(records, Math.max(highestSlot, frame.payload ? -1 : this.#lastSlot(frame)));
    }
    this.segments.push({ number: segment.header.number, highestSlot });
  }

  #lastSlot({ header }: ScannedFrame): Slot {
    return header.slots?.lastSlot ?? -1;
  }
}

/** If the last frame is damaged, the hard state is unknown (R6). @throws StorageDamage */
function checkLastFrame(segments: readonly ChainSegment[]): void {
  for (const { header, scan } of [...segments].reverse()) {
    const last = scan.frames.at(-1);
    if (last === undefined) continue;
    if (last.payload !== undefined) return;
    throw new StorageDamage(
      segmentName(header.number),
      `frame ${last.header.lsn} at offset ${last.offset} is damaged, and no frame follows it`,
    );
  }
}

/**
 * Offset from which the new segment copies the last one. The last frame is always copied, because its sync may have
 * failed. A last segment that is at most half full is copied completely, so that restarts do not grow the log.
 */
function copyStart(last: ChainSegment, lastFrame: ScannedFrame | undefined, segmentBytes: number): number {
  if (lastFrame === undefined || last.scan.end - sectorBytes <= segmentBytes / 2) return sectorBytes;
  return lastFrame.offset;
}

/** Header of the new segment, which continues at offset `start` of the last one. */
function nextHeader(
  { clusterId, directoryId }: LogSettings,
  { last: { header }, firstSegment }: SegmentChain,
  last: LastFrame | undefined,
  start: number,
): SegmentHeader {
  const { segmentBytes } = header;
  const number = header.number + 1;
  const bootCounter = header.bootCounter + 1;
  const common = { clusterId, directoryId, segmentBytes, number, bootCounter, firstSegment };
  if (last === undefined || start === sectorBytes) {
    const { firstLsn, previousChecksum, hardState, predecessor } = header;
    return { ...common, firstLsn, previousChecksum, hardState, predecessor };
  }
  return {
    ...common,
    firstLsn: last.frame.header.lsn,
    previousChecksum: last.frame.header.previousChecksum,
    hardState: last.hardStateBefore,
    predecessor: { number: header.number, end: start },
  };
}

/** Ignores reserve files of a wrong size. */
async function reserveNumbers({ disk, segmentBytes }: LogSettings): Promise<number[]> {
  const numbers: number[] = [];
  for (const name of (await disk.list()).filter(isReserve)) {
    if ((await fileSize(disk, name)) === segmentBytes) numbers.push(Number(name.slice('reserve-'.length)));
  }
  return numbers;
}

async function removeSegments(settings: LogSettings, numbers: readonly number[]): Promise<void> {
  if (numbers.length === 0) return;
  // The rename that made these segments obsolete must be durable before they are removed.
  await syncDirectory(settings.disk);
  for (const number of numbers) await recycleAsReserve(settings, segmentName(number));
  await syncDirectory(settings.disk);
}

/** @throws StorageDamage */
export async function recoverLog(options: LogSettings): Promise<OpenedLog> {
  const { disk } = options;
  await removeTemporaryFiles(disk);
  const chain = await readSegmentChain(options);
  const settings = { ...options, segmentBytes: chain.last.header.segmentBytes };
  checkLastFrame(chain.segments);
  const reader = new LogReader();
  const lastFrame = chain.segments.findLast(({ scan }) => scan.frames.length > 0)?.scan.frames.at(-1);
  // Records are copies, so each segment is released when it is decoded. Otherwise the log would be in memory twice.
  for (let segment = chain.segments.shift(); segment !== undefined; segment = chain.segments.shift())
    reader.readSegment(segment);
  const start = copyStart(chain.last, reader.last?.frame, settings.segmentBytes);
  const header = nextHeader(settings, chain, reader.last, start);
  const frames = chain.lastBytes.subarray(start, chain.last.scan.end);
  // Superseded segments have a synced copy, so they can make room on a full disk. Truncated segments must stay until
  // the last frame, which records the truncation, is durable.
  await removeSegments(settings, chain.superseded);
  await createSegment(settings, header, frames, chain.preallocated);
  const copied = start === sectorBytes ? [chain.last.header.number] : [];
  await removeSegments(settings, [...chain.truncated, ...copied]);
  const lastLsn = lastFrame?.header.lsn ?? header.firstLsn - 1;
  const sealed = copied.length > 0 ? reader.segments.slice(0, -1) : reader.segments;
  return {
    settings,
    start: {
      active: { number: header.number, highestSlot: reader.segments.at(-1)?.highestSlot ?? -1 },
      offset: sectorBytes + frames.length,
      sealed,
      lastLsn,
      lastChecksum: lastFrame?.header.checksum ?? header.previousChecksum,
      hardState: reader.frames.hardState,
      firstSegment: chain.firstSegment,
      bootCounter: header.bootCounter,
    },
    recovered: {
      records: reader.frames.records,
      hardState: reader.frames.hardState,
      lastLsn,
      bootCounter: header.bootCounter,
      damage: reader.frames.damage,
    },
    reserve: await reserveNumbers(settings),
  };
}

/** @throws StorageDamage if the directory has a log already */
export async function createLog(settings: LogSettings): Promise<OpenedLog> {
  const { disk, clusterId, directoryId, segmentBytes } = settings;
  await removeTemporaryFiles(disk);
  const old = (await disk.list()).filter((name) => segmentNumber(name) !== undefined);
  if (old.length > 0) throw new StorageDamage(old[0] ?? '', 'the directory already contains a log');
  const header: SegmentHeader = {
    clusterId,
    directoryId,
    segmentBytes,
    number: 1,
    bootCounter: 1,
    firstLsn: 1,
    previousChecksum: 0,
    hardState: initialHardState,
    firstSegment: 1,
    predecessor: undefined,
  };
  await createSegment(settings, header, new Uint8Array(0), undefined);
  return {
    settings,
    start: {
      active: { number: 1, highestSlot: -1 },
      offset: sectorBytes,
      sealed: [],
      lastLsn: 0,
      lastChecksum: 0,
      hardState: initialHardState,
      firstSegment: 1,
      bootCounter: 1,
    },
    recovered: { records: [], hardState: initialHardState, lastLsn: 0, bootCounter: 1, damage: undefined },
    reserve: [],
  };
}
