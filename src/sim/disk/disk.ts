export { sectorBytes, type Survival, type WriteLosses } from './file.js';
import type { Random } from '../../runtime/random.js';
import type { Table } from '../../runtime/table.js';
import { NoSpaceError, type Disk, type DiskFile, type TableOptions } from '../../storage/disk.js';
import { SimulatedDirectory } from './directory.js';
import { sectorBytes, SimulatedFile, type SectorMapping, type Survival, type WriteLosses } from './file.js';
import { SimulatedTable } from './table.js';

export type OperationKind =
  | 'open'
  | 'read'
  | 'write'
  | 'datasync'
  | 'size'
  | 'truncate'
  | 'close'
  | 'rename'
  | 'remove'
  | 'list'
  | 'sync-directory';

export interface DiskOperation {
  readonly kind: OperationKind;
  /** Current name of the file; empty for directory operations. */
  readonly file: string;
  readonly offset: number;
  /** Bytes to read or write, or the new length of a truncated file. */
  readonly length: number;
  /** Data to write. */
  readonly bytes?: Uint8Array;
}

/** A fault of one file, or of the next file used if undefined. */
interface FileFault {
  readonly file: string | undefined;
}
type SyncFault = FileFault & { readonly error: Error; readonly survival: Survival };
type WriteFault = FileFault & ({ readonly error: Error } | { readonly mapping: SectorMapping });

const noCounts = (): Record<OperationKind, number> => ({
  open: 0,
  read: 0,
  write: 0,
  datasync: 0,
  size: 0,
  truncate: 0,
  close: 0,
  rename: 0,
  remove: 0,
  list: 0,
  'sync-directory': 0,
});

/**
 * In-memory disk with realistic failures. Writes are visible at once but survive `crash` reliably only after a sync:
 * each 512-byte sector of a write survives or is lost independently. Deterministic, given `random`; uses no timers.
 */
export class SimulatedDisk implements Disk {
  /**
   * Called before every operation. The operation waits for the returned promise and fails if that rejects. The
   * callback may crash the disk; the operation is then not executed.
   */
  beforeOperation: ((operation: DiskOperation) => void | Promise<void>) | undefined;
  /** Limit for the total size of all files. Overwriting existing bytes needs no space, unless `copiesOnWrite`. */
  capacityBytes = Infinity;
  /** As on btrfs, overwriting needs free space for all of its bytes. Without that, only some sectors are written. */
  copiesOnWrite = false;
  /** Number of operations requested, by kind. */
  readonly counts = noCounts();
  private readonly syncFaults: SyncFault[] = [];
  private readonly writeFaults: WriteFault[] = [];
  private crashed = false;

  constructor(
    private readonly random: Random,
    private readonly directory = new SimulatedDirectory(),
  ) {}

  open(name: string, options?: { readonly create?: boolean }): Promise<DiskFile> {
    return this.perform({ kind: 'open', file: name }, () => {
      if (options?.create === true && !this.directory.has(name)) {
        this.directory.create(name, new SimulatedFile(name));
      }
      return this.handle(this.directory.find(name, 'open'));
    });
  }

  async openTable(name: string, options: TableOptions): Promise<Table> {
    return SimulatedTable.open(await this.open(name, options), options);
  }

  rename(from: string, to: string): Promise<void> {
    return this.perform({ kind: 'rename', file: from }, () => this.directory.rename(from, to));
  }

  remove(name: string): Promise<void> {
    return this.perform({ kind: 'remove', file: name }, () => this.directory.remove(name));
  }

  list(): Promise<string[]> {
    return this.perform({ kind: 'list' }, () => this.directory.list());
  }

  syncDirectory(): Promise<void> {
    return this.perform({ kind: 'sync-directory' }, () => this.directory.sync());
  }

  freeBytes(): Promise<number> {
    return Promise.resolve(this.unusedBytes);
  }

  /**
   * Simulates a power failure. All later operations on this disk and its open files fail. Returns the disk for the
   * next process, on which each unsynced sector, size change, create, rename and removal survives according to
   * `survival`.
   */
  crash(survival: Survival = 'random', losses?: WriteLosses): SimulatedDisk {
    this.crashed = true;
    return this.successor(this.directory.afterCrash(survival, this.random, losses));
  }

  /**
   * Ends the process but not the machine. Returns the disk for the next process, which still holds the unsynced
   * changes.
   */
  remount(): SimulatedDisk {
    this.crashed = true;
    return this.successor(this.directory);
  }

  /** Copies what processes see, all of it synced. */
  clone(): SimulatedDisk {
    return this.successor(this.directory.copy());
  }

  /** File content as processes see it. */
  fileContent(file: string): Uint8Array {
    const opened = this.directory.find(file, 'read');
    return opened.read(0, opened.length);
  }

  /** File names as processes see them. */
  fileNames(): string[] {
    return this.directory.list();
  }

  get usedBytes(): number {
    return this.directory.files().reduce((sum, file) => sum + file.length, 0);
  }

  /**
   * Fails the next datasync (of `file`, if given). Each change it covered is now on disk or permanently lost,
   * according to `survival`, although reads return it until the crash.
   */
  failNextSync(error: Error, file?: string, survival: Survival = 'random'): void {
    this.syncFaults.push({ file, error, survival });
  }

  /** Fails the next write (to `file`, if given) after a random prefix of its bytes. */
  failNextWrite(error: Error, file?: string): void {
    this.writeFaults.push({ file, error });
  }

  /** Loses the next write (to `file`, if given). Reads return it until the crash, even after a sync. */
  loseNextWrite(file?: string): void {
    this.writeFaults.push({ file, mapping: () => undefined });
  }

  /** Writes the next write (to `file`, if given) `sectors` too far on. Visible only after the crash. */
  misdirectNextWrite(sectors: number, file?: string): void {
    this.writeFaults.push({ file, mapping: (sector) => sector + sectors });
  }

  /** Flips one bit of a file. The file then counts as synced. */
  flipBit(file: string, byte: number, bit: number): void {
    const [value] = this.directory.find(file, 'flip').read(byte, 1);
    if (value === undefined) throw new RangeError(`${file} has no byte ${byte}`);
    this.overwrite(file, byte, Uint8Array.of(value ^ (1 << bit)));
  }

  /**
   * Replaces bytes of a file without a file operation, extending the file if needed. The file then counts as synced.
   */
  overwrite(file: string, offset: number, bytes: Uint8Array): void {
    this.directory.find(file, 'overwrite').damage((file) => {
      file.write(offset, bytes);
      file.lengthen(offset + bytes.length);
    });
  }

  /** Truncates a file or extends it with zeros. The file then counts as synced. */
  truncateFile(file: string, length: number): void {
    this.directory.find(file, 'cut').damage((file) => file.resize(length));
  }

  /** Removes a file and syncs the directory. */
  removeFile(file: string): void {
    this.directory.remove(file);
    this.directory.sync();
  }

  private successor(directory: SimulatedDirectory): SimulatedDisk {
    const disk = new SimulatedDisk(this.random, directory);
    disk.capacityBytes = this.capacityBytes;
    disk.copiesOnWrite = this.copiesOnWrite;
    return disk;
  }

  private handle(file: SimulatedFile): DiskFile {
    let closed = false;
    const on = <Result>(
      operation: Omit<Partial<DiskOperation>, 'kind' | 'file'> & { readonly kind: OperationKind },
      effect: () => Result,
    ): Promise<Result> => {
      if (closed) return Promise.reject(new Error(`${file.name} is closed`));
      return this.perform({ file: file.name, ...operation }, effect);
    };
    return {
      read: (offset, length) => on({ kind: 'read', offset, length }, () => file.read(offset, length)),
      write: (offset, bytes) => {
        const copy = Buffer.from(bytes);
        return on({ kind: 'write', offset, length: copy.length, bytes: copy }, () =>
          this.write(file, offset, copy),
        );
      },
      datasync: () => {
        const mark = file.mark();
        return on({ kind: 'datasync' }, () => this.datasync(file, mark));
      },
      size: () => on({ kind: 'size' }, () => file.length),
      truncate: (length) => on({ kind: 'truncate', length }, () => this.truncate(file, length)),
      close: () => on({ kind: 'close' }, () => void (closed = true)),
    };
  }

  private write(file: SimulatedFile, offset: number, bytes: Uint8Array): void {
    const fault = takeFor(this.writeFaults, file.name);
    if (fault !== undefined && 'error' in fault) {
      file.write(offset, bytes.subarray(0, this.random.below(bytes.length + 1)));
      throw fault.error;
    }
    if (this.copiesOnWrite && offset < file.length && bytes.length > this.unusedBytes) {
      this.overwriteSomeSectors(file, offset, bytes.subarray(0, file.length - offset));
      throw new NoSpaceError(file.name);
    }
    const missingBytes = offset + bytes.length - file.length - this.unusedBytes;
    const written = missingBytes > 0 ? Math.max(0, bytes.length - missingBytes) : bytes.length;
    file.write(offset, bytes.subarray(0, written), fault?.mapping);
    if (written < bytes.length) throw new NoSpaceError(file.name);
  }

  /** With `O_DSYNC`, the space can also run out in the sync. Any sectors, even all, can thus be visible but not durable. */
  private overwriteSomeSectors(file: SimulatedFile, offset: number, bytes: Uint8Array): void {
    const percent = [0, 50, 100][this.random.below(3000) % 3] ?? 0;
    for (
      let start = 0, end = sectorBytes - (offset % sectorBytes);
      start < bytes.length;
      end += sectorBytes
    ) {
      if (this.random.below(100) < percent) file.write(offset + start, bytes.subarray(start, end));
      start = end;
    }
    file.failSync(file.mark(), 'random', this.random);
  }

  private truncate(file: SimulatedFile, length: number): void {
    if (length - file.length > this.unusedBytes) throw new NoSpaceError(file.name);
    file.truncate(length);
  }

  private datasync(file: SimulatedFile, mark: number): void {
    const fault = takeFor(this.syncFaults, file.name);
    if (fault === undefined) {
      file.syncThrough(mark);
      return;
    }
    file.failSync(mark, fault.survival, this.random);
    throw fault.error;
  }

  private get unusedBytes(): number {
    if (this.capacityBytes === Infinity) return Infinity;
    return Math.max(0, this.capacityBytes - this.usedBytes);
  }

  private async perform<Result>(
    operation: Partial<DiskOperation> & { readonly kind: OperationKind },
    effect: () => Result,
  ): Promise<Result> {
    this.refuseIfCrashed(operation.kind);
    this.counts[operation.kind] += 1;
    await this.beforeOperation?.({ file: '', offset: 0, length: 0, ...operation });
    this.refuseIfCrashed(operation.kind);
    return effect();
  }

  private refuseIfCrashed(operation: OperationKind): void {
    if (this.crashed) throw new Error(`${operation} on a disk without power`);
  }
}

/** Removes and returns the first fault for this file. */
function takeFor<Fault extends FileFault>(faults: Fault[], file: string): Fault | undefined {
  const index = faults.findIndex((fault) => fault.file === undefined || fault.file === file);
  return index < 0 ? undefined : faults.splice(index, 1)[0];
}
