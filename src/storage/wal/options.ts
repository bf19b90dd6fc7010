import type { Clock } from '../../runtime/clock.js';
import { sectorBytes } from '../bytes.js';
import type { Disk } from '../disk.js';
import type { StorageFailure } from '../errors.js';
import { clusterIdLimitBytes } from './segment-header.js';

/** Steps reported to `trace`, so that tests can kill the process at each of them. */
export type TracePoint =
  | 'frame-begun'
  | 'frame-written'
  | 'frame-synced'
  | 'segment-preallocated'
  | 'segment-opened'
  | 'segment-dropped'
  | 'first-segment-recorded'
  | 'recovery-segment-synced'
  | 'recovery-segment-renamed';

export interface LogOptions {
  readonly disk: Disk;
  readonly clock: Clock;
  /** At most 256 bytes. */
  readonly clusterId: string;
  /** 32 hexadecimal digits, lower case. */
  readonly directoryId: string;
  /** Size of a segment, a multiple of a sector. An existing log keeps its own size. Default 4 MiB. */
  readonly segmentBytes?: number;
  /**
   * Preallocated files of a segment's size, used for snapshots, truncation and recovery when the disk is full. A third of
   * them is only for recovery, so that a replica can always restart. Default 6, which is 24 MiB.
   */
  readonly reserveSegments?: number;
  /** Longest delay of records appended lazily. Under load they join the next frame before. Default 500. */
  readonly lazyFlushMs?: number;
  /** Upper bound of a frame, which is the unit of a sync. Default 4 MiB, and at most a segment. */
  readonly frameLimitBytes?: number;
  /** Called once after an I/O error. The process must exit (R15). */
  readonly onFatalError: (error: StorageFailure) => void;
  /** Called when `hasSpace` changes. */
  readonly onSpaceChange?: (hasSpace: boolean) => void;
  /** Called synchronously at each step. */
  readonly trace?: (event: TracePoint) => void;
}

/** Options with all defaults applied. */
export type LogSettings = Required<LogOptions>;

const smallestSegmentBytes = 8 * sectorBytes;

function checkNumbers({ segmentBytes, frameLimitBytes }: LogSettings): void {
  for (const [name, bytes] of [
    ['segmentBytes', segmentBytes],
    ['frameLimitBytes', frameLimitBytes],
  ] as const) {
    if (!Number.isSafeInteger(bytes) || bytes % sectorBytes !== 0 || bytes < smallestSegmentBytes) {
      throw new RangeError(
        `${name} ${bytes} must be a multiple of ${sectorBytes} and at least ${smallestSegmentBytes}`,
      );
    }
  }
}

/** @throws RangeError for an invalid id or size */
export function logSettings(options: LogOptions): LogSettings {
  const settings: LogSettings = {
    segmentBytes: 4 * 1024 * 1024,
    reserveSegments: 6,
    lazyFlushMs: 500,
    frameLimitBytes: 4 * 1024 * 1024,
    onSpaceChange: () => undefined,
    trace: () => undefined,
    ...options,
  };
  if (!/^[0-9a-f]{32}$/.test(settings.directoryId)) {
    throw new RangeError(`directory id "${settings.directoryId}" must have 32 hexadecimal digits`);
  }
  if (Buffer.byteLength(settings.clusterId) > clusterIdLimitBytes) {
    throw new RangeError(`cluster id "${settings.clusterId}" is longer than ${clusterIdLimitBytes} bytes`);
  }
  checkNumbers(settings);
  return settings;
}
