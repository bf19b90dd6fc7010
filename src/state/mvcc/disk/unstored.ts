import { memoryBytesOf } from '../chunk.js';
import { emptyTree, type Position, type Tree } from '../reader.js';
import type { Version } from '../version.js';

const repeatedChange = 0.375;

/** Tracks the changes that are in memory but not yet committed to the state file. */
export class Unstored {
  /** See `VersionedStore.adopt`. */
  readonly adopted: Version[] = [];
  /** The first revisions of the chunks whose counters an erasure has changed. */
  readonly recounted = new Set<number>();
  /** Approximate memory, plus what the commit copies: stored values, and each key for the index and for its lease. */
  bytes = 0;
  /** A further change of a key counts as a part of one, because its commit needs no further page of the index. */
  changeCount = 0;
  /** Where an import has first continued a revision; see `VersionedStore.reopen`. */
  reopened: Position | undefined;
  #firstRevision = Infinity;
  #remainder: Remainder | undefined;

  add(change: Version, superseded: Version | undefined): void {
    this.#firstRevision = Math.min(this.#firstRevision, change.modRevision);
    this.changeCount += (superseded?.modRevision ?? -1) >= this.#firstRevision ? repeatedChange : 1;
    this.bytes += change.key.length * (change.lease === undefined ? 1 : 2);
    this.bytes +=
      memoryBytesOf(change) +
      (change.valueBytes ?? 0) +
      (superseded?.valueBytes === undefined ? 0 : memoryBytesOf(superseded));
    this.#remainder?.unstored.add(change, superseded);
    this.#remainder?.newest.set(change.key, change);
  }

  adopt(version: Version): void {
    this.adopted.push(version);
    this.#remainder?.unstored.adopted.push(version);
    this.add(version, undefined);
  }

  reopen(at: Position): void {
    this.reopened ??= at;
    this.#remainder?.unstored.reopen(at);
  }

  /** Whether an import has changed what a reader sees at a revision that it could already read. */
  get changesPast(): boolean {
    return this.adopted.length > 0 || this.reopened !== undefined;
  }

  recount(firstRevision: number): void {
    this.recounted.add(firstRevision);
    this.#remainder?.unstored.recount(firstRevision);
  }

  /** Collects what follows a commit that begins now. Sorting it at the end of the commit would block the event loop. */
  beginCommit(): void {
    this.#remainder = emptyRemainder();
  }

  /** What the file lacks after the commit that began last. */
  get remainder(): Remainder {
    if (this.#remainder === undefined) throw new Error('no commit has begun');
    return this.#remainder;
  }
}

export interface Remainder {
  readonly unstored: Unstored;
  readonly newest: Tree;
}

export const emptyRemainder = (): Remainder => ({ unstored: new Unstored(), newest: emptyTree() });
