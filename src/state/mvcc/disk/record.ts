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
  const { buffer, view } = batch;
  view.setInt32(start + at.first, version.first, true);
  view.setInt32(start + at.second, version.second, true);
  view.setInt32(start + at.valueFirst, version.valueFirst, true);
  view.setInt32(start + at.valueSecond, version.valueSecond, true);
  view.setFloat64(start + at.createRevision, version.createRevision, true);
  view.setFloat64(start + at.modRevision, version.modRevision, true);
  view.setFloat64(start + at.version, version.version, true);
  view.setUint32(start + at.index, version.index, true);
  writePlace(view, start + at.previous, links.previous);
  writePlace(view, start + at.shortcut, links.shortcut);
  view.setUint32(start + at.valueBytes, valueBytes, true);
  view.setUint32(start + at.keyBytes, key.length, true);
  const originFlags = origin ? flags.hasOrigin | (origin.isFirst ? flags.isFirst : 0) : 0;
  view.setUint8(start + at.leaseBytes, lease.length | originFlags);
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
