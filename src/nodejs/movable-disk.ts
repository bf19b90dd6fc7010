import { basename, join } from 'node:path';
import type { Table } from '../runtime/table.js';
import type { Disk, DiskFile, OpenOptions, TableOptions } from '../storage/disk.js';
import { nodeDisk } from './disk.js';

/**
 * The files of a replica in a directory that can change while they are in use. An open file does not depend on its path, so its
 * reads and writes continue. Everything that uses a path waits for the move, and the move waits for what has already begun.
 */
export class MovableDisk implements Disk {
  readonly openTable?: (name: string, options: TableOptions) => Promise<Table>;
  #directory: string;
  #disk: Disk;
  #moving: Promise<void> | undefined;
  readonly #running = new Set<Promise<unknown>>();
  readonly #tables = new Set<Table>();

  /** @param isOwn selects the files that are listed */
  constructor(
    directory: string,
    private readonly isOwn: (name: string) => boolean,
  ) {
    this.#directory = directory;
    this.#disk = nodeDisk(directory);
    if (this.#disk.openTable !== undefined)
      this.openTable = (name, options) => this.#openTable(name, options);
  }

  open(name: string, options?: OpenOptions): Promise<DiskFile> {
    return this.#betweenMoves(() => this.#disk.open(name, options));
  }

  rename(from: string, to: string): Promise<void> {
    return this.#betweenMoves(() => this.#disk.rename(from, to));
  }

  remove(name: string): Promise<void> {
    return this.#betweenMoves(() => this.#disk.remove(name));
  }

  async list(): Promise<string[]> {
    return (await this.#betweenMoves(() => this.#disk.list())).filter(this.isOwn);
  }

  syncDirectory(): Promise<void> {
    return this.#betweenMoves(() => this.#disk.syncDirectory());
  }

  async freeBytes(): Promise<number> {
    return (await this.#disk.freeBytes?.()) ?? 0;
  }

  /**
   * @param moveFiles returns the directory that has the files afterwards. If it throws, their place is unknown, and so all later
   * operations fail.
   */
  move(moveFiles: () => Promise<string>): Promise<void> {
    this.#moving = Promise.allSettled(this.#running).then(async () => {
      this.#directory = await moveFiles();
      this.#disk = nodeDisk(this.#directory);
      for (const table of this.#tables)
        if (table.path !== undefined) table.path = join(this.#directory, basename(table.path));
      this.#moving = undefined;
    });
    return this.#moving;
  }

  async #betweenMoves<Result>(operation: () => Promise<Result>): Promise<Result> {
    while (this.#moving !== undefined) await this.#moving;
    const running = operation();
    this.#running.add(running);
    try {
      return await running;
    } finally {
      this.#running.delete(running);
    }
  }

  #openTable(name: string, options: TableOptions): Promise<Table> {
    return this.#betweenMoves(async () => {
      const table = await this.#disk.openTable?.(name, options);
      if (table === undefined) throw new Error(`${this.#directory} has no tables`);
      // A commit finds the file by its path.
      const [commit, close] = [table.commit.bind(table), table.close.bind(table)];
      table.commit = (batch) => this.#betweenMoves(() => commit(batch));
      table.close = () => {
        this.#tables.delete(table);
        return close();
      };
      this.#tables.add(table);
      return table;
    });
  }
}
