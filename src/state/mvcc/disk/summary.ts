/**
 * The summary of a version is all of it but the key, the value and the links. The index holds it for the newest version of each key, so
 * that puts, compares, deletions and sizes read no record. Random keys rewrite the whole index at each commit, so the numbers are varints.
 */

import { writeBinaryString } from '../../../runtime/bytes.js';
import { varintBytes, writeVarint } from '../../../runtime/protobuf.js';
import type { TableBatch } from '../../../runtime/table.js';
import { valueBytesOf, type Version } from '../version.js';
import { StoredVersion, type VersionSource } from './record.js';

const hashBytes = 8;
const origins = { none: 0, first: 1, later: 2 } as const;

/** Writes the hash, seven or eight numbers and the lease, which take at least 15 bytes. @param number see `Place` */
export function putSummary(batch: TableBatch, name: string, version: Version, number: number): void {
  const { modRevision, lease = '', origin } = version;
  const numbers = [
    modRevision,
    number,
    version.index,
    version.version,
    valueBytesOf(version),
    version.createRevision,
  ];
  if (origin === undefined) numbers.push(origins.none);
  else numbers.push(origin.isFirst ? origins.first : origins.later, origin.revision);
  let bytes = hashBytes + lease.length;
  for (const value of numbers) bytes += varintBytes(value);
  let offset = batch.reserve(name, bytes);
  const { buffer, view } = batch;
  view.setInt32(offset, version.first, true);
  view.setInt32(offset + 4, version.second, true);
  offset += hashBytes;
  for (const value of numbers) offset = writeVarint(buffer, value, offset);
  writeBinaryString(buffer, lease, offset);
}

/** The offset of the next number of the summary that is being read. */
let position = 0;

function nextNumber(row: Buffer): number {
  let value = 0;
  for (let factor = 1; ; factor *= 128) {
    const byte = row[position++] ?? 0;
    value += (byte & 127) * factor;
    // V8 stores small integers in place, but only in a field that has never held a double.
    if (byte < 128) return value < 2 ** 31 ? value | 0 : value;
  }
}

export function readSummary(key: string, row: Buffer, source: VersionSource): StoredVersion {
  position = hashBytes;
  const version = new StoredVersion(key, nextNumber(row), nextNumber(row), source);
  version.first = row.readInt32LE(0);
  version.second = row.readInt32LE(4);
  version.index = nextNumber(row);
  version.version = nextNumber(row);
  version.valueBytes = nextNumber(row);
  version.createRevision = nextNumber(row);
  const origin = nextNumber(row);
  if (origin !== origins.none)
    version.origin = { revision: nextNumber(row), isFirst: origin === origins.first };
  if (position < row.length) version.lease = row.toString('latin1', position);
  return version;
}
