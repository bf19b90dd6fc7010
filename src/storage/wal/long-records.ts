import { logRecord, recordBytes, recordHeaderBytes, type LogRecord } from './record.js';

/** Pieces are shorter than a frame, so that they also fill the rest of a segment. */
const piecesPerFrame = 4;

/** Replaces each record above `limitBytes` with one that has the start of its payload, and continuations that have the rest. */
export function splitLongRecords(records: readonly LogRecord[], limitBytes: number): readonly LogRecord[] {
  const pieceBytes = Math.floor(limitBytes / piecesPerFrame) - recordHeaderBytes;
  return records.flatMap((record) => {
    if (recordBytes(record) <= limitBytes) return [record];
    const { slot, payload } = record;
    const pieces = [{ ...record, payload: payload.subarray(0, pieceBytes) }];
    for (let offset = pieceBytes; offset < payload.length; offset += pieceBytes)
      pieces.push(
        logRecord('continuation', {
          slot,
          replica: offset,
          payload: payload.subarray(offset, offset + pieceBytes),
        }),
      );
    return pieces;
  });
}

/** Reverses `splitLongRecords`. Drops the continuations of a record whose start was in a removed segment or a damaged frame. */
export function joinLongRecords(records: readonly LogRecord[]): readonly LogRecord[] {
  if (!records.some(({ kind }) => kind === 'continuation')) return records;
  const joined: { readonly first: LogRecord; readonly pieces: Uint8Array[]; bytes: number }[] = [];
  for (const record of records) {
    const { kind, slot, replica: offset, payload } = record;
    const last = joined.at(-1);
    if (kind !== 'continuation') joined.push({ first: record, pieces: [payload], bytes: payload.length });
    else if (last?.first.slot === slot && last.bytes === offset) {
      last.pieces.push(payload);
      last.bytes += payload.length;
    }
  }
  return joined.map(({ first, pieces }) =>
    pieces.length === 1 ? first : { ...first, payload: Buffer.concat(pieces) },
  );
}
