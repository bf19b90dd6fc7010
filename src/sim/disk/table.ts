import sortedBTree from 'sorted-btree';
import {
  checksumBytes,
  forEachChange,
  ReadExpired,
  TableDamage,
  type Table,
  type TableBatch,
} from '../../runtime/table.js';
import { compareKeys } from '../../state/mvcc/store.js';
import type { DiskFile, TableOptions } from '../../storage/disk.js';
import { syncFile, wrapErrorsExceptNoSpace } from '../../storage/file-operations.js';
import { crc32 } from '../../runtime/crc32.js';

/** The length and the checksum of a batch. */
const headBytes = 8;

/** A table that appends its batches to a simulated file, whose faults make commits slow, fail or vanish in a crash. */
export class SimulatedTable implements Table {
  fileBytes = 0;
  readonly #rows = new sortedBTree.default<string, Buffer>(undefined, compareKeys);
  #isClosed = false;

  private constructor(
    private readonly file: DiskFile,
    private readonly options: TableOptions,
  ) {}

  static async open(file: DiskFile, options: TableOptions): Promise<Table> {
    const table = new SimulatedTable(file, options);
    let rest = Buffer.from(await file.read(0, await file.size()));
    while (rest.length >= headBytes) {
      const end = headBytes + rest.readUInt32LE(4);
      if (end > rest.length || crc32(rest.subarray(4, end)) !== rest.readUInt32LE(0)) break;
      table.#apply(rest.subarray(0, end));
      rest = rest.subarray(end);
    }
    await file.truncate(table.fileBytes);
    await syncFile(file, 'a table');
    return table;
  }

  get unusedBytes(): number {
    let bytes = this.fileBytes;
    for (const [key, value] of this.#rows.entries()) bytes -= key.length + value.length;
    return bytes;
  }

  get isCold(): boolean {
    return this.fileBytes % 2 === 0;
  }

  get(key: string): Buffer | undefined {
    if (this.#isClosed) throw new ReadExpired();
    return this.#rows.get(key);
  }

  seemsToHave(key: string): boolean {
    return this.#rows.has(key);
  }

  scan(
    from: string,
    to: string,
    limit: number,
    visit: (key: string, value: Buffer) => void,
  ): string | undefined {
    if (this.#isClosed) throw new ReadExpired();
    const rows = this.#rows.getRange(from, to, false, limit).slice(0, limit);
    for (const [key, value] of rows) visit(key, value);
    const last = rows[limit - 1];
    return last && `${last[0]}\0`;
  }

  prefetch(): Promise<void> {
    return Promise.resolve();
  }

  readAhead(): Promise<void> {
    return Promise.resolve();
  }

  async commit(batch: TableBatch): Promise<void> {
    if (this.#isClosed) throw new ReadExpired();
    const frame = Buffer.concat([Buffer.alloc(headBytes), ...batch.parts()]);
    frame.writeUInt32LE(frame.length - headBytes, 4);
    frame.writeUInt32LE(crc32(frame.subarray(4)), 0);
    await wrapErrorsExceptNoSpace('a commit', () => this.file.write(this.fileBytes, frame));
    this.#apply(frame);
    await syncFile(this.file, 'a commit');
  }

  damaged(problem: string): TableDamage {
    const error = new TableDamage(problem);
    this.options.onDamage(error);
    return error;
  }

  close(): Promise<void> {
    this.#isClosed = true;
    return Promise.resolve();
  }

  #apply(frame: Buffer): void {
    this.fileBytes += frame.length;
    const part = frame.subarray(headBytes);
    forEachChange(part, (keyStart, keyEnd, valueEnd) => {
      const key = part.toString('latin1', keyStart, keyEnd);
      if (valueEnd === undefined) this.#rows.delete(key);
      else this.#rows.set(key, part.subarray(keyEnd, valueEnd - checksumBytes));
    });
  }
}
