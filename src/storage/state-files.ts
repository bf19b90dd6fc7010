import type { Slot } from '../replicated-log/ids.js';
import { errorMessage } from '../runtime/errors.js';
import { Listeners } from '../runtime/events.js';
import { TableBatch, TableDamage, type Table } from '../runtime/table.js';
import { NoSpaceError, type Disk } from './disk.js';
import { StorageFailure } from './errors.js';
import { removeIfExists, renameFile, syncDirectory, temporarySuffix, wrapErrors } from './file-operations.js';

const prefix = 'state-';
const namePattern = /^state-[0-9]{16}$/;
/** The numbers of state files begin with 1. */
const trialName = prefix + '0'.repeat(16) + temporarySuffix;

export interface StateFile {
  readonly name: string;
  readonly table: Table;
}

/** The state file of a data directory, and its successors while they are built. Only a complete file has its final name. */
export class StateFiles {
  readonly damaged = new Listeners<[name: string, error: TableDamage]>();
  /** Emits when the system has refused a read. */
  readonly failed = new Listeners<[error: StorageFailure]>();
  /** See `TableOptions`. */
  expectedBytes = 0;
  /** The file from which a start would load, with the last slot of its last commit. */
  current: (StateFile & { readonly through: Slot }) | undefined;
  /** The complete files that were found, newest first. A crash can leave more than one. */
  readonly found: readonly string[];
  /** Complete files that the state has overtaken before they were installed, with their slots. */
  readonly overtaken = new Map<string, Slot>();
  readonly #open = new Map<string, Table>();
  #lastNumber: number;
  #hasFailedTrial = false;

  /** @param names all files in the directory */
  constructor(
    private readonly disk: Disk,
    private readonly names: readonly string[],
    /** Called at named points; tests crash the process there. */
    readonly trace?: (event: string) => void,
  ) {
    this.found = names.filter((name) => namePattern.test(name)).reverse();
    this.#lastNumber = Math.max(0, ...names.map((name) => Number(/^state-([0-9]{16})/.exec(name)?.[1] ?? 0)));
  }

  get isSupported(): boolean {
    return this.disk.openTable !== undefined && !this.#hasFailedTrial;
  }

  /** Of the disk; 0 if that is unknown. */
  async freeBytes(): Promise<number> {
    return (await this.disk.freeBytes?.()) ?? 0;
  }

  /**
   * Writes and reads a small file. All replicas need their first state file at about the same time, which is too late to learn that
   * their systems cannot have one. After a failure, state files count as not supported.
   * @returns the reason for a failure
   */
  async tryOut(): Promise<string | undefined> {
    if (this.found.length > 0) return undefined;
    try {
      await this.remove(trialName);
      const [{ table }, batch] = [await this.open(trialName, true), new TableBatch()];
      batch.put('key', 'value');
      await table.commit(batch);
      if (table.get('key') === undefined) throw new Error('a commit is not visible in the memory map');
      return undefined;
    } catch (error) {
      // Space can be freed while the replica runs.
      if (error instanceof NoSpaceError) return undefined;
      this.#hasFailedTrial = true;
      return errorMessage(error);
    } finally {
      await this.remove(trialName);
    }
  }

  /** @throws TableDamage, NoSpaceError, StorageFailure */
  async open(name: string, create = false, reportsErrors = true): Promise<StateFile> {
    try {
      const table = await this.disk.openTable?.(name, {
        create,
        expectedBytes: this.expectedBytes,
        onDamage: (error) => {
          if (reportsErrors) this.damaged.emit(name, error);
        },
        onFailure: (error) => {
          if (reportsErrors) this.failed.emit(error);
        },
      });
      if (table === undefined) throw new Error('lmdb has no binary that runs on this platform');
      this.#open.set(name, table);
      return { name, table };
    } catch (error) {
      if (error instanceof TableDamage || error instanceof NoSpaceError) throw error;
      throw new StorageFailure(`${create ? 'the creation of' : 'opening'} ${name}`, error);
    }
  }

  /** @throws NoSpaceError, StorageFailure */
  create(): Promise<StateFile> {
    return this.open(this.#nextName() + temporarySuffix, true);
  }

  /** As `create`, for the rows of a peer. Damage in them is not this replica's, so reads only throw their errors until the file is published. */
  createUnverified(): Promise<StateFile> {
    return this.open(this.#nextName() + temporarySuffix, true, false);
  }

  /** Gives a complete file its final name, and opens it again. @throws StorageFailure */
  async publish(file: StateFile): Promise<StateFile> {
    const name = this.#nextName();
    await file.table.close();
    this.trace?.('state-file-built');
    // The lock file moves along, because a new one might not fit on the disk.
    const { lockSuffix } = file.table;
    if (lockSuffix !== undefined) await renameFile(this.disk, file.name + lockSuffix, name + lockSuffix);
    await renameFile(this.disk, file.name, name);
    this.trace?.('state-file-published');
    await this.remove(file.name);
    await syncDirectory(this.disk);
    return wrapErrors(`opening ${name}`, () => this.open(name));
  }

  /** Removes the previous file. */
  async replace(next: StateFiles['current']): Promise<void> {
    const previous = this.current;
    this.current = next;
    if (previous !== undefined && previous.name !== next?.name) await this.remove(previous.name);
  }

  /** To be called after a commit. */
  async removeOvertaken(): Promise<void> {
    for (const [name, through] of this.overtaken) {
      if (through > (this.current?.through ?? -1)) continue;
      this.overtaken.delete(name);
      await this.remove(name);
    }
  }

  /** Also removes the further files of the table. @throws StorageFailure */
  async remove(name: string): Promise<void> {
    await this.#open.get(name)?.close();
    this.#open.delete(name);
    await this.#removeAll(
      (await wrapErrors(`the removal of ${name}`, () => this.disk.list())).filter((other) =>
        other.startsWith(name),
      ),
    );
  }

  /** Removes what earlier processes have left beside the current file. */
  async removeUnused(): Promise<void> {
    const isUnused = (name: string): boolean =>
      name.startsWith(prefix) && (this.current === undefined || !name.startsWith(this.current.name));
    for (const name of this.names.filter(isUnused)) await this.remove(name);
  }

  async close(): Promise<void> {
    for (const table of this.#open.values()) await table.close();
  }

  async #removeAll(names: readonly string[]): Promise<void> {
    for (const name of names) await removeIfExists(this.disk, name);
    if (names.length > 0) await syncDirectory(this.disk);
  }

  #nextName(): string {
    this.#lastNumber += 1;
    return prefix + String(this.#lastNumber).padStart(16, '0');
  }
}
