import type { ReadableFile } from './bolt-format.js';

const leastBlockBytes = 16 * 1024;
/** A replica verifies its backups while it serves, and decodes a block in one turn. */
const blockLimitBytes = 256 * 1024;

/**
 * A read costs more than decoding a page, so this reads blocks. They grow only while the reads follow each other, because the pages of a
 * database that etcd has used for long are scattered.
 */
export class ReadAheadFile implements ReadableFile {
  readonly bytes: number;
  #block: Buffer = Buffer.alloc(0);
  #blockOffset = 0;

  constructor(private readonly file: ReadableFile) {
    this.bytes = file.bytes;
  }

  async read(offset: number, length: number): Promise<Buffer> {
    const start = offset - this.#blockOffset;
    const heldBytes = this.#block.length;
    if (start >= 0 && start + length <= heldBytes) return this.#block.subarray(start, start + length);
    const isSequential = start >= 0 && start <= heldBytes + leastBlockBytes;
    const grownBytes = isSequential ? Math.min(2 * heldBytes, blockLimitBytes) : 0;
    this.#block = await this.file.read(offset, Math.max(length, leastBlockBytes, grownBytes));
    this.#blockOffset = offset;
    return this.#block.subarray(0, length);
  }
}
