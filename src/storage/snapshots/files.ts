import type { Slot } from '../../replicated-log/ids.js';
import type { Disk, DiskFile } from '../disk.js';
import {
  createEmptyFile,
  fileSize,
  removeIfExists,
  renameFile,
  syncDirectory,
  syncFile,
  temporarySuffix,
  wrapErrors,
  wrapErrorsExceptNoSpace,
} from '../file-operations.js';
import { snapshotDamage, snapshotNumber, throughSlot } from './format.js';
import { readSnapshot, SnapshotStreamWriter } from './stream.js';

/** Steps reported to the trace, so that tests can kill the process at each of them. */
export type SnapshotEvent =
  | 'snapshot-begun'
  | 'snapshot-chunk-written'
  | 'snapshot-synced'
  | 'snapshot-renamed'
  | 'snapshot-removed';

export type SnapshotTrace = (event: SnapshotEvent) => void;

/** Writes one snapshot file. Calls must not overlap. After an error, only `cancel` is allowed. */
export interface SnapshotFileWriter {
  /** Adds a chunk of 1 byte to 256 KiB. @throws NoSpaceError, StorageFailure */
  write(chunk: Uint8Array): Promise<void>;
  /** Syncs the chunks so far, which leaves less to `commit`. @throws StorageFailure */
  sync(): Promise<void>;
  /** Syncs the file and gives it its final name. @throws NoSpaceError, StorageFailure */
  commit(): Promise<void>;
  /** Removes the partial file. Does nothing after `commit`. */
  cancel(): Promise<void>;
}

export interface SnapshotFile {
  /** The last slot covered; `undefined` for the initial state. */
  readonly through: Slot | undefined;
  /** Size of the file. */
  readonly bytes: number;
}

const namePattern = /^snapshot-([0-9]{16})$/;
const nameOf = (number: number): string => `snapshot-${String(number).padStart(16, '0')}`;
const isPartial = (name: string): boolean => name.startsWith('snapshot-') && name.endsWith(temporarySuffix);

function numberIn(name: string): number | undefined {
  const number = Number(namePattern.exec(name)?.[1] ?? Number.NaN);
  return Number.isSafeInteger(number) ? number : undefined;
}

/** The snapshot files of a data directory. A snapshot is an opaque list of chunks here. */
export class SnapshotFiles {
  private readonly sizes = new Map<number, number>();
  private begun = 0;
  private lastRemoval: Promise<void> = Promise.resolve();

  private constructor(
    private readonly disk: Disk,
    private readonly trace: SnapshotTrace,
  ) {}

  /** Lists the snapshots and removes partial files. Contents are verified when read. */
  static async open(
    disk: Disk,
    trace: SnapshotTrace = () => undefined,
    names?: readonly string[],
  ): Promise<SnapshotFiles> {
    const files = new SnapshotFiles(disk, trace);
    for (const name of names ?? (await disk.list())) {
      const number = numberIn(name);
      if (number !== undefined) files.sizes.set(number, await fileSize(disk, name));
      else if (isPartial(name)) await removeIfExists(disk, name);
    }
    return files;
  }

  /** Returns all snapshots, newest first. */
  list(): readonly SnapshotFile[] {
    return [...this.sizes]
      .sort(([left], [right]) => right - left)
      .map(([number, bytes]) => ({ through: throughSlot(number), bytes }));
  }

  /** Starts a snapshot. Its commit replaces a snapshot of the same slot. @throws NoSpaceError, StorageFailure */
  async begin(through: Slot | undefined): Promise<SnapshotFileWriter> {
    const number = snapshotNumber(through);
    this.begun += 1;
    // A local snapshot and one fetched from a peer may cover the same slot and be written at the same time.
    const temporary = `${nameOf(number)}.${this.begun}${temporarySuffix}`;
    const onCommit = (bytes: number) => this.sizes.set(number, bytes);
    return beginFile(this.disk, { name: nameOf(number), temporary, through, onCommit, trace: this.trace });
  }

  /** Reads the chunks of a snapshot, with the guarantees of `SnapshotContent.chunks`. @throws StorageDamage, StorageFailure */
  async *read(through: Slot | undefined): AsyncGenerator<Uint8Array, void> {
    const name = nameOf(snapshotNumber(through));
    const file = await wrapErrors(`opening ${name}`, () => this.disk.open(name));
    try {
      const content = await readSnapshot(file, name);
      if (content.through !== through) {
        throw snapshotDamage(
          name,
          16,
          `the header has snapshot number ${snapshotNumber(content.through)}, which does not match the file name`,
        );
      }
      yield* content.chunks;
    } finally {
      await wrapErrors(`the closing of ${name}`, () => file.close());
    }
  }

  /** Removes all snapshots older than `through`. Its snapshot or a newer one must exist. @throws StorageFailure */
  async removeOlder(through: Slot | undefined): Promise<void> {
    const limit = snapshotNumber(through);
    if (![...this.sizes.keys()].some((number) => number >= limit))
      throw new Error(`${nameOf(limit)} does not exist, so older snapshots must be kept`);
    await this.removeAll((number) => number < limit);
  }

  /** Removes a snapshot if it exists. @throws StorageFailure */
  async remove(through: Slot | undefined): Promise<void> {
    await this.removeAll((number) => number === snapshotNumber(through));
  }

  /** Removals take turns, because a local snapshot and one fetched from a peer can replace the same file at the same time. */
  private removeAll(isChosen: (number: number) => boolean): Promise<void> {
    const removal = this.lastRemoval.then(async () => {
      const numbers = [...this.sizes.keys()].filter(isChosen).sort((left, right) => left - right);
      for (const number of numbers) {
        await wrapErrors(`the removal of ${nameOf(number)}`, () => this.disk.remove(nameOf(number)));
        this.sizes.delete(number);
        this.trace('snapshot-removed');
      }
      if (numbers.length > 0) await syncDirectory(this.disk);
    });
    this.lastRemoval = removal.catch(() => undefined);
    return removal;
  }
}

interface NewFile {
  readonly name: string;
  readonly temporary: string;
  readonly through: Slot | undefined;
  /** Receives the file's size when the file is durable. */
  readonly onCommit: (bytes: number) => void;
  readonly trace: SnapshotTrace;
}

async function beginFile(disk: Disk, target: NewFile): Promise<SnapshotFileWriter> {
  const what = `the creation of ${target.temporary}`;
  const file = await wrapErrorsExceptNoSpace(what, () => createEmptyFile(disk, target.temporary));
  const writer = new FileWriter(disk, file, target);
  try {
    await writer.begin();
  } catch (error) {
    await writer.cancel();
    throw error;
  }
  return writer;
}

/**
 * Starts a snapshot under any file name, for instance a backup. The file appears at `commit`.
 * @throws NoSpaceError, StorageFailure
 */
export function beginSnapshotFile(
  disk: Disk,
  name: string,
  through: Slot | undefined,
): Promise<SnapshotFileWriter> {
  const ignore = () => undefined;
  const temporary = `${name}${temporarySuffix}`;
  return beginFile(disk, { name, temporary, through, onCommit: ignore, trace: ignore });
}

class FileWriter implements SnapshotFileWriter {
  private phase: 'writing' | 'failed' | 'ended' = 'writing';
  private isOpen = true;
  private readonly stream: SnapshotStreamWriter;

  constructor(
    private readonly disk: Disk,
    private readonly file: DiskFile,
    private readonly target: NewFile,
  ) {
    this.stream = new SnapshotStreamWriter(file, target.temporary);
  }

  async begin(): Promise<void> {
    await this.step(() => this.stream.writeHeader(this.target.through));
    this.target.trace('snapshot-begun');
  }

  async write(chunk: Uint8Array): Promise<void> {
    await this.step(() => this.stream.writeChunk(chunk));
    this.target.trace('snapshot-chunk-written');
  }

  sync(): Promise<void> {
    return this.step(() => syncFile(this.file, this.target.temporary));
  }

  async commit(): Promise<void> {
    const { name, temporary, trace, onCommit } = this.target;
    await this.step(async () => {
      await this.stream.finish();
      trace('snapshot-synced');
      await this.closeFile();
      await renameFile(this.disk, temporary, name);
      trace('snapshot-renamed');
      await syncDirectory(this.disk);
    });
    this.phase = 'ended';
    onCommit(this.stream.bytes);
  }

  async cancel(): Promise<void> {
    if (this.phase === 'ended') return;
    this.phase = 'ended';
    await this.closeFile();
    await removeIfExists(this.disk, this.target.temporary);
  }

  private async step(act: () => Promise<void>): Promise<void> {
    if (this.phase !== 'writing') throw new Error(`${this.target.temporary} has ${this.phase}`);
    try {
      await act();
    } catch (error) {
      this.phase = 'failed';
      throw error;
    }
  }

  private async closeFile(): Promise<void> {
    if (!this.isOpen) return;
    this.isOpen = false;
    await wrapErrors(`the closing of ${this.target.temporary}`, () => this.file.close());
  }
}
