import type { Table } from '../runtime/table.js';
import type { Disk, DiskFile, OpenOptions, TableOptions } from './disk.js';

export interface RunningOperation {
  /** With the name of the file, it describes the operation: `a write to`. */
  readonly action: string;
  readonly file: string;
  /** The log writes little at a time. Any other operation can take seconds on a healthy disk. */
  readonly isOfLog: boolean;
  /** `WatchedDisk.loadBytes` at its start. */
  readonly loadBytes: number;
}

const directoryName = 'the data directory';

/** Tracks the operations that a disk has not completed. A disk that hangs reports no error, so only these show it. */
export class WatchedDisk implements Disk {
  /** Oldest first. */
  readonly running: RunningOperation[] = [];
  /** A total that grows with the work that the replica accepts. */
  loadBytes = (): number => 0;
  readonly freeBytes?: () => Promise<number>;
  readonly openTable?: (name: string, options: TableOptions) => Promise<Table>;

  constructor(private readonly disk: Disk) {
    const freeBytes = disk.freeBytes?.bind(disk);
    const openTable = disk.openTable?.bind(disk);
    if (freeBytes !== undefined) this.freeBytes = () => this.#watch('measuring', directoryName, freeBytes());
    if (openTable !== undefined)
      this.openTable = async (name, options) =>
        this.#watchTable(name, await this.#watch('opening', name, openTable(name, options)));
  }

  async open(name: string, options?: OpenOptions): Promise<DiskFile> {
    const file = await this.#watch('opening', name, this.disk.open(name, options));
    const isOfLog = options?.syncsEachWrite === true;
    return {
      read: (offset, length) => this.#watch('a read of', name, file.read(offset, length)),
      write: (offset, bytes) => this.#watch('a write to', name, file.write(offset, bytes), isOfLog),
      datasync: () => this.#watch('a sync of', name, file.datasync(), isOfLog),
      size: () => this.#watch('measuring', name, file.size()),
      truncate: (length) => this.#watch('truncating', name, file.truncate(length)),
      close: () => this.#watch('closing', name, file.close()),
    };
  }

  rename(from: string, to: string): Promise<void> {
    return this.#watch('renaming', from, this.disk.rename(from, to));
  }

  remove(name: string): Promise<void> {
    return this.#watch('removing', name, this.disk.remove(name));
  }

  list(): Promise<string[]> {
    return this.#watch('listing', directoryName, this.disk.list());
  }

  syncDirectory(): Promise<void> {
    return this.#watch('a sync of', directoryName, this.disk.syncDirectory());
  }

  /** Replaces methods of the table itself, so that its reads pass no wrapper. */
  #watchTable(name: string, table: Table): Table {
    const commit = table.commit.bind(table);
    const close = table.close.bind(table);
    table.commit = (batch) => this.#watch('a commit to', name, commit(batch));
    table.close = () => this.#watch('closing', name, close());
    return table;
  }

  #watch<Result>(action: string, file: string, result: Promise<Result>, isOfLog = false): Promise<Result> {
    const operation = { action, file, isOfLog, loadBytes: this.loadBytes() };
    const end = (): void => void this.running.splice(this.running.indexOf(operation), 1);
    this.running.push(operation);
    result.then(end, end);
    return result;
  }
}
