import type { Table, TableDamage } from '../runtime/table.js';
import type { StorageFailure } from './errors.js';

/** The disk is full. After a refused write, the file's content at that range is undefined. */
export class NoSpaceError extends Error {
  constructor(file: string) {
    super(`no space left on the disk for ${file}`);
    this.name = 'NoSpaceError';
  }
}

/** An open file of a `Disk`, for reads and writes at any offset. */
export interface DiskFile {
  /** Reads up to `length` bytes at `offset`; fewer at the end of the file. The caller may change the returned bytes. */
  read(offset: number, length: number): Promise<Uint8Array>;
  /**
   * Writes all of `bytes` at `offset`, or fails. The write is durable after the next `datasync`.
   * @throws NoSpaceError, after which any part of `bytes` may have been written. A copy-on-write file system also
   * refuses to overwrite; each sector then has its old or its new content.
   */
  write(offset: number, bytes: Uint8Array): Promise<void>;
  /** Makes all earlier writes durable. A failed sync is final and must not be retried (R15). */
  datasync(): Promise<void>;
  size(): Promise<number>;
  truncate(length: number): Promise<void>;
  close(): Promise<void>;
}

export interface OpenOptions {
  /** Creates the file. One that an earlier process left under this name is replaced, or keeps its content. */
  readonly create?: boolean;
  /**
   * Every write is followed by a sync. A disk can then do both in one operation, and leave nothing to the sync. Only a hint: a
   * write is still not durable before the sync.
   */
  readonly syncsEachWrite?: boolean;
}

export interface TableOptions {
  readonly create: boolean;
  /** Called before a read or a commit throws the error. */
  readonly onDamage: (error: TableDamage) => void;
  /** Called before a read throws the error, which says nothing about the file. */
  readonly onFailure?: (error: StorageFailure) => void;
  /** The size that the file is likely to reach. Only a hint. */
  readonly expectedBytes?: number;
}

/** The flat data directory of one replica. Renames and removals are durable after `syncDirectory`. */
export interface Disk {
  /** Opens a file. A missing file is an error with the `code` `ENOENT`, unless it is created. */
  open(name: string, options?: OpenOptions): Promise<DiskFile>;
  rename(from: string, to: string): Promise<void>;
  remove(name: string): Promise<void>;
  /** Returns the names of all files, sorted. */
  list(): Promise<string[]>;
  syncDirectory(): Promise<void>;
  /** Only a hint, because other programs can share the disk. Without it, nothing relies on free space. */
  freeBytes?(): Promise<number>;
  /** Absent if the disk has no tables. A table can have further files, whose names begin with its own. @throws TableDamage */
  openTable?(name: string, options: TableOptions): Promise<Table>;
}
