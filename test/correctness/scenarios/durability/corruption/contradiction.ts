import type { LogRecord } from '../../../../../src/storage/wal/record.js';
import type { RecoveredDirectory } from './recovered-directory.js';

/** A replica violates an earlier promise, vote or decision, or returns wrong data. */
export class Contradiction extends Error {}

const sameRecord = (left: LogRecord, right: LogRecord): boolean =>
  (['kind', 'group', 'slot', 'round', 'replica'] as const).every((field) => left[field] === right[field]) &&
  Buffer.compare(left.payload, right.payload) === 0;

/** Records may be missing, but not added, changed or reordered. @throws Contradiction */
function checkRecords(intact: readonly LogRecord[], found: readonly LogRecord[]): void {
  let next = 0;
  for (const record of found) {
    while (next < intact.length && !sameRecord(intact[next]!, record)) next += 1;
    if (next === intact.length)
      throw new Contradiction(`unknown record: ${record.kind} of slot ${record.slot}`);
    next += 1;
  }
}

/** Compares what both engines recover from a damaged directory with the intact one. @throws Contradiction */
export function checkStorage(
  intact: RecoveredDirectory,
  { log, start, peers, digest }: RecoveredDirectory,
): void {
  const { loadedThrough } = start;
  if (
    loadedThrough !== undefined &&
    (loadedThrough !== intact.start.loadedThrough || digest !== intact.digest)
  ) {
    throw new Contradiction(`a state through slot ${loadedThrough} differs from the snapshot`);
  }
  if (log.lastLsn > intact.log.lastLsn) throw new Contradiction(`the log ends with frame ${log.lastLsn}`);
  checkRecords(intact.log.records, log.records);
  if (log.lastLsn < intact.log.lastLsn) return;
  if (log.bootCounter !== intact.log.bootCounter) {
    throw new Contradiction(`the boot counter is ${log.bootCounter} instead of ${intact.log.bootCounter}`);
  }
  if (JSON.stringify(log.hardState) !== JSON.stringify(intact.log.hardState)) {
    throw new Contradiction(`wrong hard state: ${JSON.stringify(log.hardState)}`);
  }
  for (const { replica, incarnation } of intact.peers.peers) {
    const pin = peers.peers.find((known) => known.replica === replica);
    if (pin?.incarnation !== incarnation) throw new Contradiction(`the pin of replica ${replica} is lost`);
  }
}
