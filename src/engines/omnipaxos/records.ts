import { replicaId } from '../../replicated-log/ids.js';
import type { Journal } from '../../storage/journal.js';
import { logRecord, type LogRecord } from '../../storage/wal/record.js';
import type { OmnipaxosRecord } from './messages.js';

/** Encodes a record for the write-ahead log. `storage/wal/record.ts` lists the fields of each kind. */
export function omnipaxosRecordToLog(record: OmnipaxosRecord): LogRecord {
  switch (record.kind) {
    case 'promise':
      return logRecord('range-promise', { slot: 0, ...record.ballot });
    case 'truncate':
      return logRecord('truncate', { slot: record.from, ...record.ballot });
    case 'entry':
      return logRecord('vote', {
        slot: record.slot,
        round: record.ballot.round,
        replica: record.ballot.replica,
        payload: record.value,
      });
    case 'decided':
      return logRecord('decided-through', { slot: record.decidedEnd - 1 });
    case 'accepted-ballot':
      return logRecord('hard', record.ballot);
    case 'floor':
      return logRecord('floor', { slot: record.floor });
  }
}

/**
 * Decodes a record of the write-ahead log; undefined for records that are not the engine's.
 * @throws Error if another engine wrote the record
 */
export function omnipaxosRecordFromLog(record: LogRecord): OmnipaxosRecord | undefined {
  const { kind, slot, round, payload } = record;
  if (record.group !== 0)
    throw new Error(`unknown group ${record.group} in a log record; the only group is 0`);
  const ballot = () => ({ round, replica: replicaId(record.replica) });
  switch (kind) {
    case 'range-promise':
      return { kind: 'promise', ballot: ballot() };
    case 'truncate':
      return { kind, from: slot, ballot: ballot() };
    case 'vote':
      return { kind: 'entry', slot, ballot: ballot(), value: payload };
    case 'decided-through':
      return { kind: 'decided', decidedEnd: slot + 1 };
    case 'hard':
      return { kind: 'accepted-ballot', ballot: ballot() };
    case 'floor':
      return { kind, floor: slot };
    case 'promise':
    case 'decided':
    case 'round':
      throw new Error(`the log has a record of kind ${kind}, which the omnipaxos engine does not write`);
    default:
      return undefined;
  }
}

/** Adapts the write-ahead log to the records of this engine. */
export function omnipaxosJournal(log: Journal<LogRecord>): Journal<OmnipaxosRecord> {
  return {
    get hasSpace() {
      return log.hasSpace;
    },
    append: (records) => log.append(records.map(omnipaxosRecordToLog)),
    appendLazily: (records) => log.appendLazily(records.map(omnipaxosRecordToLog)),
  };
}
