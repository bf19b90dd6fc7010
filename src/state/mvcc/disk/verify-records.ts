/** The first pass of verify.ts. It reads records and values in the order of the file. */

import { sameHash } from '../../../runtime/hash.js';
import { rowsOf } from '../../../runtime/table.js';
import { endsVersion, hashBytes, versionOf, withOrigin } from '../version.js';
import { after, sections, type Place } from './layout.js';
import { StoredVersion, type VersionSource } from './record.js';
import type { StoredVersions } from './stored-versions.js';

export const isSamePlace = (one: Place, other: Place | undefined): boolean =>
  one.modRevision === other?.modRevision && one.number === other.number;

const precedes = (one: Place, other: Place): boolean =>
  one.modRevision < other.modRevision || (one.modRevision === other.modRevision && one.number < other.number);

/** Checks the hash, the address and the links of each record. Yields the bytes of each step. @throws TableDamage */
export function* verifyRecords(stored: StoredVersions): Generator<number> {
  const { table } = stored;
  let record: Buffer = Buffer.alloc(0);
  let value = Buffer.alloc(0);
  // This source saves each use of the value a lookup of its record.
  const source: VersionSource = {
    holdPresent: () => 0,
    heldRecord: () => record,
    longRow: (place, bytes) => stored.longRow(place, bytes),
  };
  for (const [name, row] of rowsOf(stored, sections.records, after(sections.records))) {
    record = row;
    const version = StoredVersion.ofRecord(record, source, numberIn(name));
    const { valueBytes } = version;
    if (!hasAddress(stored, version, name.slice(1))) throw table.damaged('a record has a wrong address');
    if (valueBytes > table.fileBytes) throw table.damaged('a value is longer than the file');
    if (valueBytes > value.length) value = Buffer.alloc(valueBytes);
    version.copyValue(value, 0);
    if (!hasHash(version, value.subarray(0, valueBytes))) throw table.damaged('a record has a wrong hash');
    if (!hasValidLinks(stored, version)) throw table.damaged('a record has a wrong link');
    yield version.key.length + valueBytes;
  }
}

/** The number with which an address ends. */
function numberIn(name: string): number {
  let number = 0;
  for (let offset = name.length - 4; offset < name.length; offset += 1)
    number = 256 * number + name.charCodeAt(offset);
  return number;
}

function hasAddress(stored: StoredVersions, version: StoredVersion, address: string): boolean {
  const { baseRevision, nextNumber, revision, swept } = stored.progress;
  const { modRevision, number, index } = version;
  if (modRevision > revision || address !== stored.addressOf(version)) return false;
  if (modRevision < baseRevision) return number < nextNumber;
  return number === index || modRevision < swept.modRevision;
}

function hasHash(version: StoredVersion, bytes: Buffer): boolean {
  const { key, createRevision, modRevision, index, lease, origin } = version;
  // A hash ignores the fraction of a number.
  if (![createRevision, modRevision, version.version, origin?.revision ?? 0].every(Number.isSafeInteger))
    return false;
  const value = hashBytes(bytes);
  if (value.first !== version.valueFirst || value.second !== version.valueSecond) return false;
  const hashed = versionOf(
    key,
    hashBytes(key),
    value,
    createRevision,
    modRevision,
    index,
    version.version,
    lease,
  );
  return sameHash(withOrigin(hashed, origin), version);
}

/** The links of compacted changes count too, because upkeep deletes the records to which they lead. */
function hasValidLinks(stored: StoredVersions, version: StoredVersion): boolean {
  const { previous, shortcut } = version.links ?? {};
  const record = previous && stored.table.get(sections.records + stored.addressOf(previous));
  const before = record && StoredVersion.ofRecord(record, stored, previous.number);
  if (before !== undefined) {
    if (before.key !== version.key || !isSamePlace(before, previous)) return false;
    if (!precedes(before, version)) return false;
  }
  // No read follows a shortcut into the compacted history.
  if (shortcut === undefined || shortcut.modRevision < stored.floor) return true;
  if (version.origin !== undefined || !endsVersion(version)) return false;
  return isSamePlace(shortcut, previous) || isSamePlace(shortcut, before?.links?.shortcut);
}
