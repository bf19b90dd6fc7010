import type { LeaseId, Version } from '../version.js';
import { StoredVersion } from './record.js';
import type { StoredVersions } from './stored-versions.js';

/**
 * A change in memory that keeps the stored value of its key, as a put with `ignore_value` does. The value stays in the state file, because
 * a short transaction can keep more values than fit into the heap. Every use of the value can throw `ReadExpired`.
 */
export class InheritedVersion implements Version {
  readonly first: number;
  readonly second: number;
  readonly key: string;
  readonly valueBytes: number;
  readonly valueFirst: number;
  readonly valueSecond: number;
  readonly createRevision: number;
  readonly modRevision: number;
  readonly index: number;
  readonly version: number;
  readonly lease: LeaseId | undefined;
  readonly #stored: StoredVersions;
  /** Reads the record that a commit will write for this change. */
  readonly #committed: StoredVersion;

  /** @param change must have the value of the newest stored version of its key */
  constructor(change: Version, stored: StoredVersions) {
    this.first = change.first;
    this.second = change.second;
    this.key = change.key;
    this.valueBytes = change.value.length;
    this.valueFirst = change.valueFirst;
    this.valueSecond = change.valueSecond;
    this.createRevision = change.createRevision;
    this.modRevision = change.modRevision;
    this.index = change.index;
    this.version = change.version;
    this.lease = change.lease;
    this.#stored = stored;
    this.#committed = new StoredVersion(change.key, change.modRevision, change.index, stored);
    this.#committed.valueBytes = this.valueBytes;
  }

  get value(): string {
    return this.#holder().value;
  }

  copyValue(target: Buffer, offset: number): void {
    this.#holder().copyValue(target, offset);
  }

  verifyValue(): void {
    this.#holder().verifyValue();
  }

  /** Until this change is committed, only changes that keep the value lie between it and the newest stored version. */
  #holder(): StoredVersion {
    const newest = this.#stored.index.get(this.key);
    const isEarlier = newest !== undefined && newest.modRevision < this.modRevision;
    return (isEarlier ? this.#stored.of(newest) : undefined) ?? this.#committed;
  }
}
