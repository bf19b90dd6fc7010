import type { Slot } from '../../replicated-log/ids.js';
import { readUint64, writeUint64 } from '../bytes.js';

/**
 * Record kinds of all engines and their fields. A replica does not start if its log contains an unknown kind.
 *
 * | kind | slot | round, replica | payload |
 * |---|---|---|---|
 * | promise | the slot | the ballot promised | |
 * | range-promise | first slot of the range | the ballot promised | |
 * | vote | the slot | the ballot voted under | the value |
 * | decided | the slot | the ballot of this replica's vote for the decided value; 0, 0 if the payload has the value | the value, or empty |
 * | decided-through | the last slot | | |
 * | truncate | the first slot removed | the accepted round (OmniPaxos) | |
 * | floor | the lowest retained slot | | |
 * | round | | the highest round used | |
 * | hard | | the ballot under which the log was last accepted (OmniPaxos) | |
 * | done | the replica's Done value plus one; 0 is none | the replica | its incarnation |
 * | pin | | the peer | its incarnation |
 * | peer-lsn | the peer's LSN | the peer's boot counter; the peer | its incarnation |
 * | begin, end | | | delimit a transaction of several frames; internal to the log |
 * | continuation | that of the record before | 0; the offset in the payload | further bytes of that record's payload; internal to the log |
 */
const recordKinds = {
  promise: 1,
  'range-promise': 2,
  vote: 3,
  'decided-through': 4,
  truncate: 5,
  floor: 6,
  round: 7,
  hard: 8,
  decided: 9,
  done: 10,
  pin: 11,
  'peer-lsn': 12,
  begin: 13,
  end: 14,
  continuation: 15,
} as const;

export type RecordKind = keyof typeof recordKinds;

/** Fields that the kind does not use are 0 or empty. */
export interface LogRecord {
  readonly kind: RecordKind;
  /** Replication group; always 0. */
  readonly group: number;
  readonly slot: Slot;
  readonly round: number;
  readonly replica: number;
  readonly payload: Uint8Array;
}

const noPayload = new Uint8Array(0);

/** Creates a record of group 0. Omitted fields are 0 or empty. */
export const logRecord = (kind: RecordKind, fields: Partial<Omit<LogRecord, 'kind'>>): LogRecord => ({
  kind,
  group: fields.group ?? 0,
  slot: fields.slot ?? 0,
  round: fields.round ?? 0,
  replica: fields.replica ?? 0,
  payload: fields.payload ?? noPayload,
});

/** Whether `slot` of such a record counts for the slot range in the frame header. */
export const refersToSlot = (kind: RecordKind): boolean =>
  kind === 'promise' || kind === 'vote' || kind === 'decided' || kind === 'truncate';

/** Kinds that keep their segment until a snapshot covers their slot. Promises are appended again instead (R5). */
export const retainsSegment = (kind: RecordKind): boolean =>
  kind === 'vote' || kind === 'decided' || kind === 'truncate';

/** Encoded size of kind, group, slot, round, replica and payload length. */
export const recordHeaderBytes = 36;

const isRecordKind = (name: string): name is RecordKind => name in recordKinds;
const kindOfNumber = new Map<number, RecordKind>();
for (const [name, number] of Object.entries(recordKinds))
  if (isRecordKind(name)) kindOfNumber.set(number, name);
const highestKind = Math.max(...kindOfNumber.keys());

/** Bytes with a valid checksum are not records: another version wrote them, or there is a bug. */
export class RecordFormatError extends Error {
  constructor(
    message: string,
    readonly isUnknownKind: boolean,
  ) {
    super(message);
    this.name = 'RecordFormatError';
  }
}

/** Encoded size of a record. */
export const recordBytes = (record: LogRecord): number => recordHeaderBytes + record.payload.length;

export function totalBytes(records: readonly LogRecord[]): number {
  let bytes = 0;
  for (const { payload } of records) bytes += recordHeaderBytes + payload.length;
  return bytes;
}

const isUint53 = (value: number): boolean => Number.isSafeInteger(value) && value >= 0;

/** @throws RangeError for a field that cannot be encoded, or a kind that is internal to the log */
export function checkRecord(record: LogRecord): void {
  if (record.kind === 'begin' || record.kind === 'end' || record.kind === 'continuation') {
    throw new RangeError(`a record of kind "${record.kind}" is internal to the log`);
  }
  if (!isUint53(record.group) || record.group >= 2 ** 32) {
    throw new RangeError(`group ${record.group} of a record is not an integer from 0 to 2^32 − 1`);
  }
  if (isUint53(record.slot) && isUint53(record.round) && isUint53(record.replica)) return;
  throw new RangeError(
    `slot ${record.slot}, round ${record.round}, replica ${record.replica} of a record are not all integers ` +
      'from 0 to 2^53 − 1',
  );
}

/** Writes the fields that precede the payload. */
export function writeRecordHeader(target: DataView, record: LogRecord, offset: number): void {
  target.setUint32(offset, recordKinds[record.kind], true);
  target.setUint32(offset + 4, record.group, true);
  writeUint64(target, record.slot, offset + 8);
  writeUint64(target, record.round, offset + 16);
  writeUint64(target, record.replica, offset + 24);
  target.setUint32(offset + 32, record.payload.length, true);
}

function readKind(source: Buffer, offset: number): RecordKind {
  const number = source.readUInt32LE(offset);
  const kind = kindOfNumber.get(number);
  if (kind === undefined) {
    throw new RecordFormatError(
      `record kind ${number} is unknown; this version supports 1 to ${highestKind}`,
      true,
    );
  }
  return kind;
}

/**
 * Decodes the records of a frame. Payloads are copied, so that they do not retain the buffer of the segment.
 * @throws RecordFormatError
 */
export function readRecords(source: Buffer): LogRecord[] {
  const records: LogRecord[] = [];
  for (let offset = 0; offset < source.length;) {
    if (source.length - offset < recordHeaderBytes) {
      throw new RecordFormatError(`a record is truncated after ${source.length - offset} bytes`, false);
    }
    const payloadStart = offset + recordHeaderBytes;
    const end = payloadStart + source.readUInt32LE(offset + 32);
    const kind = readKind(source, offset);
    if (end > source.length) {
      throw new RecordFormatError(`a record of ${end - offset} bytes extends past its frame`, false);
    }
    records.push({
      kind,
      group: source.readUInt32LE(offset + 4),
      slot: readUint64(source, offset + 8),
      round: readUint64(source, offset + 16),
      replica: readUint64(source, offset + 24),
      payload: new Uint8Array(source.subarray(payloadStart, end)),
    });
    offset = end;
  }
  return records;
}
