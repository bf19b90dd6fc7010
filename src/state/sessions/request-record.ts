/** Encodes the records of `KeptRequests`. Each write with a request id passes here, so generated code would be too slow. */

import type { Hash64 } from '../../runtime/hash.js';
import { Reader, tagsOf, Writer } from '../../runtime/protobuf.js';
import { isStoreRefusal } from '../mvcc/transaction.js';
import { recordedRefusals, type WriteResult } from '../operation.js';
import type { Owner } from '../auth/owner.js';
import { kindNumbers } from './session-entry.js';

export interface RequestRecord {
  readonly id: string;
  readonly startMs: number | undefined;
  readonly owner: Owner;
  /** The start of a key of the write, with which the record moves (S12). If it is empty, the record moves with every range. */
  readonly key: string | undefined;
  readonly writeHash: Hash64;
  readonly result: WriteResult;
}

const blockTags = tagsOf('synod.snapshot.v1.KeptRecords', { records: 1 });
const tags = tagsOf('synod.snapshot.v1.KeptRecord', {
  id: 1,
  startMs: 2,
  owner: 3,
  key: 4,
  writeHashFirst: 5,
  writeHashSecond: 6,
  kind: 7,
  revision: 8,
  changes: 9,
  refusal: 10,
  text: 11,
});

const digitsOf = (bits: readonly boolean[]): string =>
  bits.reduce((text, bit) => text + (bit ? '1' : '0'), '');

function writeResult(writer: Writer, result: WriteResult): void {
  writer.number(tags.kind, kindNumbers[result.kind]);
  if (result.kind === 'put-hash') writer.text(tags.text, result.previousValue);
  if (result.kind === 'refused') writer.text(tags.refusal, result.refusal).text(tags.text, result.detail);
  if (result.kind !== 'stored') return;
  const { outcome } = result;
  if (typeof outcome === 'string') writer.text(tags.refusal, outcome);
  else
    writer
      .number(tags.revision, outcome.revision)
      .number(tags.changes, outcome.changes)
      .binaryString(tags.text, digitsOf(outcome.succeeded));
}

export const encodeRecord: (record: RequestRecord) => Buffer = Writer.encoder((writer, record) => {
  writer
    .begin(blockTags.records)
    .binaryString(tags.id, record.id)
    .optionalNumber(tags.startMs, record.startMs)
    .number(tags.owner, record.owner)
    .optionalBinaryString(tags.key, record.key)
    .number(tags.writeHashFirst, record.writeHash.first >>> 0)
    .number(tags.writeHashSecond, record.writeHash.second >>> 0);
  writeResult(writer, record.result);
  writer.end();
});

function readResult(reader: Reader): WriteResult {
  const kind = reader.number(tags.kind);
  const revision = reader.number(tags.revision);
  const changes = reader.number(tags.changes);
  const reason = reader.binaryString(tags.refusal);
  const text = reader.isNext(tags.text) ? reader.text(tags.text) : '';
  if (kind === kindNumbers.stored && reason === undefined)
    return {
      kind: 'stored',
      outcome: { revision, changes, succeeded: Array.from(text, (bit) => bit === '1') },
    };
  if (kind === kindNumbers.stored && reason !== undefined && isStoreRefusal(reason))
    return { kind: 'stored', outcome: reason };
  if (kind === kindNumbers.put) return { kind: 'put' };
  if (kind === kindNumbers.append) return { kind: 'append' };
  if (kind === kindNumbers['put-hash']) return { kind: 'put-hash', previousValue: text };
  const refusal = recordedRefusals.find((known) => known === reason);
  return refusal === undefined ? reader.reject({ kind: 'put' }) : { kind: 'refused', refusal, detail: text };
}

const readRecord = (reader: Reader): RequestRecord => ({
  id: reader.binaryString(tags.id) ?? '',
  startMs: reader.isNext(tags.startMs) ? reader.number(tags.startMs) : undefined,
  owner: reader.number(tags.owner),
  key: reader.binaryString(tags.key),
  writeHash: {
    first: reader.number(tags.writeHashFirst) | 0,
    second: reader.number(tags.writeHashSecond) | 0,
  },
  result: readResult(reader),
});

/**
 * Yields each record with the length of its encoding.
 * @param skipped the number of records to pass without decoding them
 * @throws Error if the bytes are invalid
 */
export function* recordsIn(bytes: Uint8Array, skipped = 0): Generator<readonly [RequestRecord, number]> {
  const reader = new Reader(bytes);
  for (let index = 0; index < skipped; index += 1) reader.skip(blockTags.records);
  while (reader.position < bytes.length) {
    const start = reader.position;
    const record = reader.message(blockTags.records, readRecord);
    if (reader.isRejected) throw new Error('the record of a request id is invalid');
    yield [record, reader.position - start];
  }
}
