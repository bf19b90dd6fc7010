// A table in an LMDB file. The main thread reads through the memory map, and a worker commits. Both share one environment of the
// library, which refuses all new transactions once a write of a meta page has failed. So reads fall back to a transaction from before the
// running commit, and the file is opened again after a failed one. Only the content of a file can mark it as damaged, never an error of the
// system: that can strike all replicas alike, and each would discard its intact state.

import { statSync, writeFileSync } from 'node:fs';
import { stat, truncate } from 'node:fs/promises';
import { constants } from 'node:os';
import type { Transaction } from 'lmdb';
import type { CancelSignal } from '../../runtime/cancellation.js';
import { errorMessage, isDiskFull } from '../../runtime/errors.js';
import { checksumBytes, ReadExpired, TableDamage, type Table, type TableBatch } from '../../runtime/table.js';
import { NoSpaceError, type TableOptions } from '../../storage/disk.js';
import { StorageFailure } from '../../storage/errors.js';
import { wrapErrors } from '../../storage/file-operations.js';
import { checksumOf, type Database, type WriterResponse } from './database.js';
import {
  allocateLockFile,
  checkFile,
  damagedSuffix,
  isNearlyFull,
  isOverQuota,
  lockSuffix,
  syncTableFile,
} from './file-check.js';
import { mapFile, reachBytes, type Mapping } from './mapping.js';
import { preloadFile } from './preload.js';
import { withoutShortWrites } from './short-writes.js';
import { WriterThread } from './writer-thread.js';

const pageLimitBytes = 256 * 1024;
/** Any key would do, but no row has this one, so no value is copied. */
const probeKey = '\0';
const largeCommitBytes = 4 * 2 ** 20;
/** The memory of a large commit is kept this long for the next one. */
const keepsPagesMs = 20_000;
const readsPerSample = 256;
/** After this many reads without a page fault, the table counts as cached. */
const warmReads = 4096;
/** MDB_PAGE_NOTFOUND, MDB_CORRUPTED and MDB_CURSOR_FULL, which is a cycle in the tree. */
const damageCodes: readonly unknown[] = [-30_797, -30_796, -30_787];
const fullCodes: readonly unknown[] = [constants.errno.ENOSPC, constants.errno.EDQUOT];

const codeOf = (error: unknown): unknown =>
  error instanceof Error && 'code' in error ? error.code : undefined;

const isFull = (error: unknown): boolean => isDiskFull(error) || fullCodes.includes(codeOf(error));

const isDamage = (error: unknown): boolean =>
  error instanceof TableDamage ||
  damageCodes.includes(codeOf(error)) ||
  errorMessage(error).startsWith('Invalid key size');

const reusedViewBytes = 4096;
let viewed: Buffer | undefined;
let views: (Buffer | undefined)[] = [];

/** The library returns all short rows in one buffer, and a new view of it costs as much as the read. */
function startOf(stored: Buffer, length: number): Buffer {
  if (length > reusedViewBytes) return Buffer.from(stored.buffer, stored.byteOffset, length);
  if (stored !== viewed) [viewed, views] = [stored, []];
  return (views[length] ??= Buffer.from(stored.buffer, stored.byteOffset, length));
}

/** LMDB has no checksums, so each value ends with the CRC-32 of its row. */
function checked(key: string, stored: Buffer): Buffer {
  const length = stored.length - checksumBytes;
  const value = startOf(stored, Math.max(0, length));
  if (length >= 0 && checksumOf(key, value) === stored.readUInt32LE(length)) return value;
  throw new TableDamage('a record has a wrong checksum');
}

type Statistics = Readonly<
  Record<
    | 'pageSize'
    | 'lastPageNumber'
    | 'lastTxnId'
    | 'treeBranchPageCount'
    | 'treeLeafPageCount'
    | 'overflowPages',
    number
  >
>;

const statisticsOf = (database: Database): Statistics => database.getStats() as Statistics;

const allocatedBytes = ({ lastPageNumber, pageSize }: Statistics): number => (lastPageNumber + 1) * pageSize;

/** LMDB does not write free pages at the end. If a used one was cut off, reading it must fail without SIGBUS. Returns the size. */
async function extend(path: string, statistics: Statistics): Promise<number> {
  const [{ size }, bytes] = [await stat(path), allocatedBytes(statistics)];
  if (size >= bytes) return size;
  try {
    await truncate(path, bytes);
    return bytes;
  } catch (error) {
    // This precaution must fail neither a durable commit nor a start on a full disk.
    if (isFull(error)) return size;
    throw error;
  }
}

class LmdbTable implements Table {
  fileBytes: number;
  isCold = true;
  readonly lockSuffix = lockSuffix;
  readonly #writer = WriterThread.take();
  #mapping: Mapping;
  #statistics: Statistics;
  /** Begun before the running commit. Reads use it only if they must, because it makes their ranges take twice as long. */
  #fallback: Transaction | undefined;
  /** The options of all reads. */
  #reading: { readonly transaction?: Transaction } = {};
  #isReopening = false;
  #largeCommitMs = Infinity;
  #committed: Promise<unknown> = Promise.resolve();
  #closed: Promise<void> | undefined;
  #reads = 0;
  #pageFaults = 0;
  readonly #wanted: string[] = [];
  #prefetched: Promise<void> = Promise.resolve();
  #readAhead: Promise<void> = Promise.resolve();

  constructor(
    readonly path: string,
    mapping: Mapping,
    private readonly options: TableOptions & { readonly readOnly: boolean },
  ) {
    this.#mapping = mapping;
    this.#statistics = statisticsOf(mapping.database);
    this.fileBytes = statSync(path).size;
  }

  get unusedBytes(): number {
    const { treeBranchPageCount, treeLeafPageCount, overflowPages, pageSize } = this.#statistics;
    return Math.max(0, this.fileBytes - (treeBranchPageCount + treeLeafPageCount + overflowPages) * pageSize);
  }

  get(key: string): Buffer | undefined {
    this.#beginRead();
    try {
      const stored = this.#lookUp(key);
      if (stored !== undefined) return checked(key, stored);
      this.#checkNeighbour(key, true);
      this.#checkNeighbour(key, false);
      return undefined;
    } catch (error) {
      throw this.#readError(error);
    }
  }

  seemsToHave(key: string): boolean {
    this.#beginRead();
    try {
      return this.#lookUp(key) !== undefined;
    } catch (error) {
      throw this.#readError(error);
    }
  }

  scan(
    from: string,
    to: string,
    limit: number,
    visit: (key: string, value: Buffer) => void,
  ): string | undefined {
    this.#beginRead();
    let [last, count, bytes] = [from, 0, 0];
    try {
      // The library ends a range silently if the system refuses its transaction. A lookup begins the same one, and throws instead.
      this.#lookUp(probeKey);
      this.#checkNeighbour(from, true);
      for (const { key, value: stored } of this.#range(from, false)) {
        const value = checked(key, stored);
        if (key < last) throw new TableDamage('records are out of order');
        if (key >= to) return undefined;
        visit(key, value);
        last = key;
        count += 1;
        bytes += value.length;
        if (count >= limit || bytes >= pageLimitBytes) return `${key}\0`;
      }
      this.#checkEnd(count === 0 ? from : `${last}\0`);
      return undefined;
    } catch (error) {
      throw this.#readError(error);
    }
  }

  /** One request of each kind runs at a time, because the log needs the same pool of threads for its syncs. */
  prefetch(key: string): Promise<void> {
    if (this.#wanted.push(key) > 1) return this.#prefetched;
    return (this.#prefetched = this.#prefetched.then(async () => {
      await this.#load(this.#wanted.splice(0));
    }));
  }

  readAhead(keys: string[]): Promise<void> {
    return (this.#readAhead = this.#readAhead.then(() => this.#load(keys)));
  }

  preload(signal: CancelSignal): Promise<void> {
    // The reads that follow report any failure.
    return preloadFile(this.path, this.fileBytes, signal).catch(() => undefined);
  }

  takePart(): Buffer | undefined {
    // The writer of a closed table can belong to another one.
    return this.#closed === undefined ? this.#writer.takePart() : undefined;
  }

  commit(batch: TableBatch): Promise<void> {
    const committed = this.#commit(batch);
    this.#committed = committed.catch(() => undefined);
    return committed;
  }

  damaged(problem: string): TableDamage {
    const error = new TableDamage(problem);
    try {
      // This is synchronous because the process may exit before the next turn.
      if (!this.options.readOnly) writeFileSync(this.path + damagedSuffix, '', { flag: 'wx' });
    } catch {
      // Either the marker exists, or the next run finds the damage again.
    }
    this.options.onDamage(error);
    return error;
  }

  close(): Promise<void> {
    return (this.#closed ??= this.#close());
  }

  async #close(): Promise<void> {
    await Promise.all([this.#committed, this.#prefetched, this.#readAhead]);
    await this.#writer.release();
    await this.#mapping.database.close();
  }

  async #commit(batch: TableBatch): Promise<void> {
    if (this.#closed !== undefined) throw new ReadExpired();
    const what = `a commit to ${this.path}`;
    const failure = await wrapErrors(what, () =>
      withoutShortWrites(
        () => this.#attempt(batch),
        async () => (await isNearlyFull(this.path)) || isOverQuota(this.path),
      ),
    );
    this.#writer.recycle(batch);
    if (failure === null) return;
    const { code, message } = failure;
    if (damageCodes.includes(code)) throw this.damaged(message);
    throw fullCodes.includes(code) ? new NoSpaceError(this.path) : new StorageFailure(what, message);
  }

  /** After a failure, the table is as it was before. */
  async #attempt(batch: TableBatch): Promise<WriterResponse> {
    const before = this.#statistics;
    const neededBytes = reachBytes(allocatedBytes(before), before.pageSize, batch);
    const shedsMemory = this.#endsLargeCommits(batch);
    if (shedsMemory) this.#writer.dropParts();
    if (shedsMemory || neededBytes > this.#mapping.bytes) await this.#reopen(neededBytes);
    this.#fallback = this.#mapping.database.useReadTransaction();
    let failure: WriterResponse;
    try {
      failure = await this.#writer.commit(this.path, batch);
      if (failure !== null) await this.#reopen(neededBytes);
    } finally {
      this.#endTransaction();
    }
    this.#statistics = statisticsOf(this.#mapping.database);
    if (failure !== null) {
      // A retry would apply the batch twice. A new start finds out what the file holds.
      if (this.#statistics.lastTxnId !== before.lastTxnId)
        throw new Error(`${failure.message}, but it took effect`);
      // The library has restored the meta page only in the page cache. The one on disk may refer to pages that a retry overwrites.
      await syncTableFile(this.path);
    } else if (process.platform !== 'linux') {
      // LMDB writes its meta page with O_DSYNC, which on macOS leaves it in the cache of the drive. The log may be truncated next.
      await syncTableFile(this.path);
    }
    this.fileBytes = await extend(this.path, this.#statistics);
    return failure;
  }

  /** LMDB keeps the pages of its largest commit in memory until the file is closed. Returns true once when commits have become small. */
  #endsLargeCommits(batch: TableBatch): boolean {
    const nowMs = performance.now();
    if (batch.bytes >= largeCommitBytes) this.#largeCommitMs = nowMs;
    if (nowMs - this.#largeCommitMs < keepsPagesMs) return false;
    this.#largeCommitMs = Infinity;
    return true;
  }

  #endTransaction(): void {
    this.#fallback?.done();
    this.#fallback = undefined;
    this.#reading = {};
    this.#mapping.database.resetReadTxn();
  }

  /** The environment ends with its last handle. That one is replaced within a turn, so no read finds the table closed. */
  async #reopen(leastBytes: number): Promise<void> {
    this.#isReopening = true;
    await Promise.all([this.#writer.closeFile(), this.#prefetched, this.#readAhead]);
    this.#isReopening = false;
    this.#endTransaction();
    // Without prefetches, the library closes before it returns.
    void this.#mapping.database.close();
    this.#mapping = mapFile(this.path, false, leastBytes, this.options.expectedBytes);
  }

  async #load(keys: string[]): Promise<void> {
    if (this.#closed === undefined && !this.#isReopening) await this.#mapping.database.prefetch(keys);
  }

  /** Each read begins here. If this succeeds, its transaction is valid for the rest of the turn. */
  #lookUp(key: string): Buffer | undefined {
    try {
      return this.#mapping.database.getBinaryFast(key, this.#reading);
    } catch (error) {
      if (this.#fallback === undefined || isDamage(error)) throw error;
      this.#reading = { transaction: this.#fallback };
      return this.#mapping.database.getBinaryFast(key, this.#reading);
    }
  }

  #range(start: string, reverse: boolean): Iterable<{ key: string; value: Buffer }> {
    const { transaction } = this.#reading;
    return this.#mapping.database.getRange(
      transaction ? { start, reverse, transaction } : { start, reverse },
    );
  }

  #readError(cause: unknown): Error {
    if (isDamage(cause)) return this.damaged(errorMessage(cause));
    const error = new StorageFailure(`a read of ${this.path}`, cause);
    this.options.onFailure?.(error);
    return error;
  }

  #beginRead(): void {
    if (this.#closed !== undefined) throw new ReadExpired();
    this.#reads += 1;
    if (this.#reads % readsPerSample > 0) return;
    const { majorPageFault } = process.resourceUsage();
    // Faults of the prefetches count too, so the table stays cold as long as they are needed.
    if (majorPageFault > this.#pageFaults) this.#reads = 0;
    this.isCold = this.#reads < warmReads;
    this.#pageFaults = majorPageFault;
  }

  /** A damaged key misleads the search, which then ends beside it or on the wrong side of an intact one. */
  #checkNeighbour(start: string, reverse: boolean): void {
    for (const { key, value } of this.#range(start, reverse)) {
      checked(key, value);
      if (reverse ? key > start : key <= start) throw new TableDamage('records are out of order');
      return;
    }
  }

  /** The library also ends a range at a key whose length is 0, so the last row must confirm that there is none from `end` on. */
  #checkEnd(end: string): void {
    const [last] = this.#mapping.database.getKeys({ reverse: true, ...this.#reading });
    if (last !== undefined && last >= end) throw new TableDamage('a range ends before its last record');
  }
}

/** @throws TableDamage, NoSpaceError */
export async function openLmdbTable(
  path: string,
  options: TableOptions & { readonly readOnly: boolean },
): Promise<Table> {
  const { create, readOnly, expectedBytes } = options;
  if (!create) await checkFile(path, readOnly);
  else if (await isNearlyFull(path)) throw new NoSpaceError(path);
  if (!readOnly) await allocateLockFile(path);
  const size = create ? 0 : (await stat(path)).size;
  let mapping: Mapping | undefined;
  try {
    mapping = mapFile(path, readOnly, size, expectedBytes);
    const statistics = statisticsOf(mapping.database);
    if (!readOnly) await extend(path, statistics);
    else if (size < allocatedBytes(statistics)) throw new TableDamage('its end is missing');
    return new LmdbTable(path, mapping, options);
  } catch (error) {
    await mapping?.database.close();
    throw isFull(error) ? new NoSpaceError(path) : error;
  }
}
