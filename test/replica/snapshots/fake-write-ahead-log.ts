import type { LogSyncs } from '../../../src/runtime/write-pace.js';
import type { LogRecord } from '../../../src/storage/wal/record.js';

/** The part of WriteAheadLog that the log compactor uses. The test decides whether segments can be deleted. */
export class FakeWriteAheadLog {
  bytesAppended = 0;
  syncs: LogSyncs | undefined;
  hasSpace = true;
  droppable = false;
  released = 0;
  readonly dropped: { readonly below: number; readonly live: readonly LogRecord[] }[] = [];
  dropFailure: Error | undefined;
  whenReleased: () => void = () => undefined;

  canTruncateBelow(): boolean {
    return this.droppable;
  }

  truncateBelow(below: number, live: readonly LogRecord[]): Promise<void> {
    if (this.dropFailure !== undefined) return Promise.reject(this.dropFailure);
    this.dropped.push({ below, live });
    this.droppable = false;
    return Promise.resolve();
  }

  releaseReserve(): Promise<void> {
    this.released += 1;
    this.whenReleased();
    return Promise.resolve();
  }
}
