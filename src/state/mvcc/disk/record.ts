/**
 * A version is stored as a record, which holds a short value too. LMDB gives a long row whole pages, so that a value of 4 KiB would take
 * two. The row of a long value therefore ends with its last full page, and a short remainder stays in the record. Readers need no flag
 * for that: the bytes after the fields of a record are always the end of its value.
 */

import { writeBinaryString } from '../../../runtime/bytes.js';
import type { TableBatch } from '../../../runtime/table.js';
import { shortValueBytes } from '../chunk.js';
import type { LeaseId, Origin, Version } from '../version.js';
import { readInteger, readPlace, sections, writePlace, type Place } from './layout.js';

/** The earlier versions of the same key. */
export interface Links {
  readonly previous?: Place | undefined;
  /** The newest version before the commit of this one. It lets a read in the past skip whole commits. */
  readonly shortcut?: Place | undefined;
}

/** The key, the lease, the revision of an origin and the end of the value follow these fields. */
const at = {
  first: 0,
  second: 4,
  valueFirst: 8,
  valueSecond: 12,
  createRevision: 16,
  modRevision: 24,
  version: 32,
  index: 40,
  previous: 44,
  shortcut: 56,
  valueBytes: 68,
  keyBytes: 72,
  leaseBytes: 76,
  key: 77,
};

/** The length of the lease shares its byte with these flags. */
const flags = { hasOrigin: 0x80, isFirst: 0x40, leaseBytes: 0x3f } as const;
const originBytes = 8;

const pageBytes = 4096;
/** The header of LMDB's first page, and the checksum. */
const longRowOverheadBytes = 28;

/** The bytes at the start of a value that get a row of their own. */
function longRowBytes(valueBytes: number, fillsPages: boolean): number {
  if (valueBytes <= shortValueBytes) return 0;
  const remainderBytes = (valueBytes + longRowOverheadBytes) % pageBytes;
  return fillsPages && remainderBytes <= shortValueBytes ? valueBytes - remainderBytes : valueBytes;
}

/**
 * @param fillsPages see `StateVersion.hasSummarizedKeys`
 * @param values receives the row of a long value
 */
export function putVersion(
  batch: TableBatch,
  address: string,
  version: Version,
  fillsPages: boolean,
  links: Links = {},
  values = batch,
): void {
  const { key, value, lease = '', origin } = version;
  const rowBytes = longRowBytes(value.length, fillsPages);
  const start = batch.reserve(
    sections.records + address,
    at.key + key.length + lease.length + (origin ? originBytes : 0) + value.length - rowBytes,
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
  view.setUint32(start + at.valueBytes, value.length, true);
  view.setUint32(start + at.keyBytes, key.length, true);
  const originFlags = origin ? flags.hasOrigin | (origin.isFirst ? flags.isFirst : 0) : 0;
  view.setUint8(start + at.leaseBytes, lease.length | originFlags);
  const leaseEnd = writeBinaryString(buffer, lease, writeBinaryString(buffer, key, start + at.key));
  const valueStart = origin ? buffer.writeDoubleLE(origin.revision, leaseEnd) : leaseEnd;
  writeBinaryString(buffer, value.slice(rowBytes), valueStart);
  if (rowBytes > 0) values.put(sections.values + address, value.slice(0, rowBytes));
}

/** Writes a stored record again, with a link to its previous version. */
export function putLink(batch: TableBatch, address: string, record: Buffer, previous: Place): void {
  const start = batch.reserve(sections.records + address, record.length);
  batch.buffer.set(record, start);
  writePlace(batch.view, start + at.previous, previous);
}

export function deleteVersion(batch: TableBatch, address: string): void {
  batch.delete(sections.records + address);
  batch.delete(sections.values + address);
}

/** Returns 0 if the whole value is in the record. */
export function longValueBytesIn(record: Buffer): number {
  const bytes = record.readUInt32LE(at.valueBytes);
  return bytes > shortValueBytes ? bytes : 0;
}

/** The offset in a record at which the end of its value begins. */
function valueStartIn(record: Buffer): number {
  const flagged = record.readUInt8(at.leaseBytes);
  const leaseEnd = at.key + record.readUInt32LE(at.keyBytes) + (flagged & flags.leaseBytes);
  return flagged & flags.hasOrigin ? leaseEnd + originBytes : leaseEnd;
}

export const linksIn = (record: Buffer): Links => ({
  previous: readPlace(record, at.previous),
  shortcut: readPlace(record, at.shortcut),
});

/** The file from which a version reads its value. Rows are valid until the next read. */
export interface VersionSource {
  /** Keeps the records that are needed now for a while, and returns the revision from which it does. */
  holdPresent(): number;
  /** Renews such a hold. @throws ReadExpired if the record was deleted meanwhile */
  heldRecord(version: StoredVersion, heldRevision: number): Buffer;
  /** @throws TableDamage unless the row has this size */
  longRow(place: Place, bytes: number): Buffer;
}

/**
 * A version in the state file. Its value stays there until it is used, so a list or a deletion needs little memory, and a response
 * copies the stored bytes. Every use of the value can throw `ReadExpired`.
 */
export class StoredVersion implements Version, Place {
  first = 0;
  second = 0;
  valueBytes = 0;
  createRevision = 0;
  index = 0;
  version = 0;
  lease: LeaseId | undefined;
  origin: Origin | undefined;
  /** Undefined if the version comes from the index, which has no links. */
  links: Links | undefined;
  readonly #source: VersionSource;
  readonly #heldRevision: number;

  /** The caller sets the other fields. */
  constructor(
    readonly key: string,
    readonly modRevision: number,
    readonly number: number,
    source: VersionSource,
  ) {
    this.#source = source;
    this.#heldRevision = source.holdPresent();
  }

  /** @param number default: the index of the change */
  static ofRecord(record: Buffer, source: VersionSource, number?: number): StoredVersion {
    const keyEnd = at.key + record.readUInt32LE(at.keyBytes);
    const index = record.readUInt32LE(at.index);
    const key = record.toString('latin1', at.key, keyEnd);
    const version = new StoredVersion(key, readInteger(record, at.modRevision), number ?? index, source);
    version.first = record.readInt32LE(at.first);
    version.second = record.readInt32LE(at.second);
    version.valueBytes = record.readUInt32LE(at.valueBytes);
    version.createRevision = readInteger(record, at.createRevision);
    version.index = index;
    version.version = readInteger(record, at.version);
    version.links = linksIn(record);
    const flagged = record.readUInt8(at.leaseBytes);
    const leaseEnd = keyEnd + (flagged & flags.leaseBytes);
    if (leaseEnd > keyEnd) version.lease = record.toString('latin1', keyEnd, leaseEnd);
    if (flagged & flags.hasOrigin)
      version.origin = { revision: readInteger(record, leaseEnd), isFirst: (flagged & flags.isFirst) !== 0 };
    return version;
  }

  get isDeleted(): boolean {
    return this.version === 0;
  }

  get value(): string {
    if (this.valueBytes === 0) return '';
    const record = this.#record();
    const end = record.toString('latin1', valueStartIn(record));
    const rowBytes = this.valueBytes - end.length;
    return rowBytes === 0 ? end : this.#source.longRow(this, rowBytes).toString('latin1') + end;
  }

  copyValue(target: Buffer, offset: number): void {
    const record = this.#record();
    const start = valueStartIn(record);
    const rowBytes = this.valueBytes - (record.length - start);
    record.copy(target, offset + rowBytes, start);
    if (rowBytes > 0) target.set(this.#source.longRow(this, rowBytes), offset);
  }

  verifyValue(): void {
    const record = this.#record();
    const rowBytes = this.valueBytes - (record.length - valueStartIn(record));
    if (rowBytes > 0) this.#source.longRow(this, rowBytes);
  }

  get valueFirst(): number {
    return this.#record().readInt32LE(at.valueFirst);
  }

  get valueSecond(): number {
    return this.#record().readInt32LE(at.valueSecond);
  }

  #record(): Buffer {
    return this.#source.heldRecord(this, this.#heldRevision);
  }
}
