import { statSync, writeFileSync } from 'node:fs';
import { stat, truncate } from 'node:fs/promises';
import { constants } from 'node:os';
import { errorMessage } from '../../runtime/errors.js';
import { checksumBytes, ReadExpired, TableDamage, type Table, type TableBatch } from '../../runtime/table.js';
import { NoSpaceError, type TableOptions } from '../../storage/disk.js';
import { StorageFailure } from '../../storage/errors.js';
import { checksumOf, openDatabase, type Database } from './database.js';
import { allocateLockFile, checkFile, damagedSuffix, isNearlyFull, lockSuffix } from './file-check.js';
import { WriterThread } from './writer-thread.js';

const pageLimitBytes = 256 * 1024;
const readsPerSample = 256;
/** After this many reads without a page fault, the table counts as cached. */
const warmReads = 4096;
/** MDB_PAGE_NOTFOUND and MDB_CORRUPTED. */
const damageCodes = [-30_797, -30_796];

const reusedViewBytes = 2048;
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
  throw new RangeError('a record has a wrong checksum');
}

function mappedBytes(database: Database): number {
  const { lastPageNumber, pageSize } = database.getStats() as { lastPageNumber: number; pageSize: number };
  return (lastPageNumber + 1) * pageSize;
}

function usedBytes(database: Database): number {
  const stats = database.getStats() as Record<
    'pageSize' | 'treeBranchPageCount' | 'treeLeafPageCount' | 'overflowPages',
    number
  >;
  return (stats.treeBranchPageCount + stats.treeLeafPageCount + stats.overflowPages) * stats.pageSize;
}

/** LMDB does not write free pages at the end. If a used one was cut off, reading it must fail without SIGBUS. Returns the size. */
async function extend(path: string, database: Database): Promise<number> {
  const [{ size }, bytes] = [await stat(path), mappedBytes(database)];
  if (size < bytes) await truncate(path, bytes);
  return Math.max(size, bytes);
}

/** Reads through the memory map on this thread, and commits on another. */
class LmdbTable implements Table {
  fileBytes: number;
  #usedBytes: number;
  isCold = true;
  readonly lockSuffix = lockSuffix;
  readonly #writer = WriterThread.take();
  #committed: Promise<unknown> = Promise.resolve();
  #closed: Promise<void> | undefined;
  #reads = 0;
  #pageFaults = 0;
  readonly #wanted: string[] = [];
  #prefetched: Promise<void> = Promise.resolve();
  #readAhead: Promise<void> = Promise.resolve();

  constructor(
    private readonly path: string,
    private readonly database: Database,
    private readonly options: TableOptions & { readonly readOnly: boolean },
  ) {
    this.fileBytes = statSync(path).size;
    this.#usedBytes = usedBytes(database);
  }

  get unusedBytes(): number {
    return Math.max(0, this.fileBytes - this.#usedBytes);
  }

  get(key: string): Buffer | undefined {
    this.#beginRead();
    try {
      const stored = this.database.getBinaryFast(key);
      if (stored !== undefined) return checked(key, stored);
      this.#checkNeighbour(key, true);
      this.#checkNeighbour(key, false);
      return undefined;
    } catch (error) {
      throw this.damaged(errorMessage(error));
    }
  }

  seemsToHave(key: string): boolean {
    this.#beginRead();
    return this.database.getBinaryFast(key) !== undefined;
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
      this.#checkNeighbour(from, true);
      for (const { key, value: stored } of this.database.getRange({ start: from })) {
        const value = checked(key, stored);
        if (key < last) throw new RangeError('records are out of order');
        if (key >= to) break;
        visit(key, value);
        last = key;
        count += 1;
        bytes += value.length;
        if (count >= limit || bytes >= pageLimitBytes) return `${key}\0`;
      }
      return undefined;
    } catch (error) {
      throw this.damaged(errorMessage(error));
    }
  }

  /** One request of each kind runs at a time, because the log needs the same pool of threads for its syncs. */
  prefetch(key: string): Promise<void> {
    if (this.#wanted.push(key) > 1) return this.#prefetched;
    return (this.#prefetched = this.#prefetched.then(async () => {
      const keys = this.#wanted.splice(0);
      if (this.#closed === undefined) await this.database.prefetch(keys);
    }));
  }

  readAhead(keys: string[]): Promise<void> {
    return (this.#readAhead = this.#readAhead.then(async () => {
      if (this.#closed === undefined) await this.database.prefetch(keys);
    }));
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
    await this.database.close();
  }

  async #commit(batch: TableBatch): Promise<void> {
    if (this.#closed !== undefined) throw new ReadExpired();
    const failure = await this.#writer.commit(this.path, batch);
    this.database.resetReadTxn();
    this.fileBytes = await extend(this.path, this.database);
    this.#usedBytes = usedBytes(this.database);
    if (failure === null) return;
    const { code, message } = failure;
    if (damageCodes.includes(code)) throw this.damaged(message);
    const isFull = code === constants.errno.ENOSPC || code === constants.errno.EDQUOT;
    throw isFull ? new NoSpaceError(this.path) : new StorageFailure(`a commit to ${this.path}`, message);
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
    for (const { key, value } of this.database.getRange({ start, reverse })) {
      checked(key, value);
      if (reverse ? key > start : key <= start) throw new RangeError('records are out of order');
      return;
    }
  }
}

/** @throws TableDamage, NoSpaceError */
export async function openLmdbTable(
  path: string,
  options: TableOptions & { readonly readOnly: boolean },
): Promise<Table> {
  const { create, readOnly } = options;
  if (!create) await checkFile(path, readOnly);
  else if (isNearlyFull(path)) throw new NoSpaceError(path);
  if (!readOnly) await allocateLockFile(path);
  const database = openDatabase(path, readOnly);
  if (!readOnly) await extend(path, database);
  else if ((await stat(path)).size < mappedBytes(database)) {
    await database.close();
    throw new TableDamage('its end is missing');
  }
  return new LmdbTable(path, database, options);
}
