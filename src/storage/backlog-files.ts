import type { Slot } from '../replicated-log/ids.js';
import { countBefore } from '../runtime/binary-search.js';
import { crc32 } from '../runtime/crc32.js';
import type { Disk } from './disk.js';
import { withFile } from './file-operations.js';

/** The values of consecutive decided slots. */
export interface LogPart {
  readonly firstSlot: Slot;
  readonly through: Slot;
  readonly content: Uint8Array;
  /** The CRC-32 of the content. */
  readonly crc: number;
}

interface StoredPart extends Omit<LogPart, 'content'> {
  readonly file: string;
  /** Counts from the start of the first file. */
  readonly offsetBytes: number;
  readonly fileOffsetBytes: number;
  readonly bytes: number;
}

const namePattern = /^backlog-[0-9]+\.tmp$/;
/** Space is freed in whole files. */
const fileLimitBytes = 64 * 2 ** 20;

/**
 * Holds consecutive parts of the log in temporary files. Their positions and checksums are only in memory, so the files are never
 * synced, and are of no use after a restart. Calls of `append` and `dropBelow` must not overlap.
 */
export class BacklogFiles {
  #parts: StoredPart[] = [];
  readonly #files: Set<string>;
  #fileCount = 0;

  /** @param names all files in the directory */
  constructor(
    readonly disk: Disk,
    names: readonly string[],
  ) {
    this.#files = new Set(names.filter((name) => namePattern.test(name)));
  }

  get hasFiles(): boolean {
    return this.#files.size > 0;
  }

  get firstSlot(): Slot | undefined {
    return this.#parts[0]?.firstSlot;
  }

  get lastSlot(): Slot | undefined {
    return this.#parts.at(-1)?.through;
  }

  /** The size of the parts from a slot on. */
  bytesFrom(slot: Slot): number {
    const [first, last] = [this.#parts[this.#positionOf(slot)], this.#parts.at(-1)];
    return first === undefined || last === undefined ? 0 : last.offsetBytes + last.bytes - first.offsetBytes;
  }

  /** @param part must follow the last one */
  async append({ content, ...part }: LogPart): Promise<void> {
    const last = this.#parts.at(-1);
    const endBytes = last === undefined ? fileLimitBytes : last.fileOffsetBytes + last.bytes;
    const create = endBytes >= fileLimitBytes;
    const file = last === undefined || create ? `backlog-${(this.#fileCount += 1)}.tmp` : last.file;
    const fileOffsetBytes = create ? 0 : endBytes;
    this.#files.add(file);
    await withFile(this.disk, file, (opened) => opened.write(fileOffsetBytes, content), { create });
    const offsetBytes = last === undefined ? 0 : last.offsetBytes + last.bytes;
    this.#parts.push({ ...part, file, offsetBytes, fileOffsetBytes, bytes: content.length });
  }

  /** Returns the part that has a slot. @throws Error if it is damaged, or was dropped meanwhile */
  async read(slot: Slot): Promise<LogPart | undefined> {
    const part = this.#parts[this.#positionOf(slot)];
    if (part === undefined || slot < part.firstSlot) return undefined;
    const { firstSlot, through, crc, file } = part;
    const content = await withFile(this.disk, file, (opened) =>
      opened.read(part.fileOffsetBytes, part.bytes),
    );
    if (crc32(content) !== crc) throw new Error(`${file} is damaged at slot ${firstSlot}`);
    return { firstSlot, through, content, crc };
  }

  /** Forgets the parts that end before a slot, and removes the files without parts, also those of an earlier process. */
  async dropBelow(slot: Slot): Promise<void> {
    this.#parts = this.#parts.slice(this.#positionOf(slot));
    const used = new Set(this.#parts.map(({ file }) => file));
    const unused = [...this.#files].filter((file) => !used.has(file));
    if (unused.length === 0) return;
    // The creation of a file can have failed.
    const names = await this.disk.list();
    for (const file of unused) {
      this.#files.delete(file);
      if (names.includes(file)) await this.disk.remove(file);
    }
  }

  #positionOf(slot: Slot): number {
    return countBefore(this.#parts, ({ through }) => through < slot);
  }
}
