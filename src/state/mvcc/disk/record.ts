import { writeBinaryString } from '../../../runtime/bytes.js';
import type { TableBatch } from '../../../runtime/table.js';
import { shortValueBytes } from '../chunk.js';
import { valueBytesOf, type LeaseId, type Origin, type Version } from '../version.js';
import { readInteger, readPlace, sections, writePlace, type Place } from './layout.js';

/** The earlier versions of the same key. */
export interface Links {
  readonly previous?: Place | undefined;
  /** The newest version before the commit of this one. It lets a read in the past skip whole commits. */
  readonly shortcut?: Place | undefined;
}

/** The key, the lease, the revision of an origin and a short value follow these fields. */
const at = {
  ...{
    first: 0,
    second: 4,
    valueFirst: 8,
    valueSecond: 12,
    createRevision: 16,
    modRevision: 24,
    version: 32,
    index: 40,
  },
  ...{ previous: 44, shortcut: 56, valueBytes: 68, keyBytes: 72, leaseBytes: 76, key: 77 },
};

/** The length of the lease shares its byte with these flags. */
const flags = { hasOrigin: 0x80, isFirst: 0x40, leaseBytes: 0x3f } as const;
const originBytes = 8;

/** Writes everything but a long value. */
export function putRecord(batch: TableBatch, address: string, version: Version, links: Links): void {
  const { key, lease = '', origin } = version;
  const valueBytes = valueBytesOf(version);
  const value = valueBytes > shortValueBytes ? '' : version.value;
  const start = batch.reserve(
    sections.records + address,
    at.key + key.length + lease.length + (origin ? originBytes : 0) + value.length,
  );
  const { buffer } = batch;
  buffer.writeInt32LE(version.first | 0, start + at.first);
  buffer.writeInt32LE(version.second | 0, start + at.second);
  buffer.writeInt32LE(version.valueFirst | 0, start + at.valueFirst);
  buffer.writeInt32LE(version.valueSecond | 0, start + at.valueSecond);
  buffer.writeDoubleLE(version.createRevision, start + at.createRevision);
  buffer.writeDoubleLE(version.modRevision, start + at.modRevision);
  buffer.writeDoubleLE(version.version, start + at.version);
  buffer.writeUInt32LE(version.index, start + at.index);
  writePlace(buffer, start + at.previous, links.previous);
  writePlace(buffer, start + at.shortcut, links.shortcut);
  buffer.writeUInt32LE(valueBytes, start + at.valueBytes);
  buffer.writeUInt32LE(key.length, start + at.keyBytes);
  const originFlags = origin ? flags.hasOrigin | (origin.isFirst ? flags.isFirst : 0) : 0;
  buffer.writeUInt8(lease.length | originFlags, start + at.leaseBytes);
  const leaseEnd = writeBinaryString(buffer, key + lease, start + at.key);
  writeBinaryString(buffer, value, origin ? buffer.writeDoubleLE(origin.revision, leaseEnd) : leaseEnd);
}

export function putVersion(batch: TableBatch, address: string, version: Version, links: Links = {}): void {
  putRecord(batch, address, version, links);
  if (valueBytesOf(version) > shortValueBytes) batch.put(sections.values + address, version.value);
}

export function deleteVersion(batch: TableBatch, address: string): void {
  batch.delete(sections.records + address);
  batch.delete(sections.values + address);
}

/** Returns 0 if the value is in the record. */
export function longValueBytesIn(record: Buffer): number {
  const bytes = record.readUInt32LE(at.valueBytes);
  return bytes > shortValueBytes ? bytes : 0;
}

export interface LongValues {
  /** Returns a function that reads the value. */
  longValue(place: Place): () => string;
}

/** A version that was read from the state file. */
export class StoredVersion implements Version, Place, Links {
  readonly first: number;
  readonly second: number;
  readonly key: string;
  readonly valueBytes: number;
  readonly valueFirst: number;
  readonly valueSecond: number;
  readonly createRevision: number;
  readonly modRevision: number;
  readonly index: number;
  readonly number: number;
  readonly version: number;
  readonly lease: LeaseId | undefined;
  readonly origin: Origin | undefined;
  readonly previous: Place | undefined;
  readonly shortcut: Place | undefined;
  readonly #value: string | (() => string);

  constructor(bytes: Buffer, source: LongValues, number?: number) {
    this.first = bytes.readInt32LE(at.first);
    this.second = bytes.readInt32LE(at.second);
    this.valueFirst = bytes.readInt32LE(at.valueFirst);
    this.valueSecond = bytes.readInt32LE(at.valueSecond);
    this.createRevision = readInteger(bytes, at.createRevision);
    this.modRevision = readInteger(bytes, at.modRevision);
    this.version = readInteger(bytes, at.version);
    this.index = bytes.readUInt32LE(at.index);
    this.number = number ?? this.index;
    this.previous = readPlace(bytes, at.previous);
    this.shortcut = readPlace(bytes, at.shortcut);
    this.valueBytes = bytes.readUInt32LE(at.valueBytes);
    const keyEnd = at.key + bytes.readUInt32LE(at.keyBytes);
    const flagged = bytes.readUInt8(at.leaseBytes);
    const leaseEnd = keyEnd + (flagged & flags.leaseBytes);
    if (flagged & flags.hasOrigin)
      this.origin = { revision: readInteger(bytes, leaseEnd), isFirst: (flagged & flags.isFirst) !== 0 };
    this.key = bytes.toString('latin1', at.key, keyEnd);
    this.lease = leaseEnd === keyEnd ? undefined : bytes.toString('latin1', keyEnd, leaseEnd);
    this.#value =
      this.valueBytes > shortValueBytes
        ? source.longValue(this)
        : bytes.toString('latin1', leaseEnd + (this.origin ? originBytes : 0));
  }

  /** A long value is read at each use, so that a list or a deletion of many needs little memory. @throws ReadExpired */
  get value(): string {
    return typeof this.#value === 'string' ? this.#value : this.#value();
  }

  /** Returns a copy that does not depend on the file. */
  inMemory(): Version {
    const {
      first,
      second,
      key,
      value,
      valueFirst,
      valueSecond,
      createRevision,
      modRevision,
      index,
      version,
      lease,
    } = this;
    const copy = {
      first,
      second,
      key,
      value,
      valueFirst,
      valueSecond,
      createRevision,
      modRevision,
      index,
      version,
      lease,
    };
    return this.origin === undefined ? copy : { ...copy, origin: this.origin };
  }
}
