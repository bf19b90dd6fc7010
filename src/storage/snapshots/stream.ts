import type { Slot } from '../../replicated-log/ids.js';
import type { DiskFile } from '../disk.js';
import { syncFile, wrapErrors, wrapErrorsExceptNoSpace } from '../file-operations.js';
import { crc32 } from '../../runtime/crc32.js';
import { SnapshotEncoder } from './encoder.js';
import {
  addChunk,
  chunkHeaderBytes,
  chunkLimitBytes,
  decodeChunkHeader,
  decodeHeader,
  emptyTotals,
  encodeFooter,
  footerBytes,
  hashBytes,
  hashPadding,
  headerBytes,
  isFooter,
  snapshotDamage,
  throughSlot,
  type ChunkHeader,
} from './format.js';

/** Writes a snapshot sequentially into an empty file. Calls must not overlap. */
export class SnapshotStreamWriter {
  private readonly encoder = new SnapshotEncoder();

  constructor(
    private readonly file: DiskFile,
    private readonly name: string,
  ) {}

  /** Bytes written so far. */
  get bytes(): number {
    return this.encoder.bytes;
  }

  async writeHeader(through: Slot | undefined): Promise<void> {
    await this.write((encoder) => encoder.header(through));
  }

  async writeChunk(content: Uint8Array): Promise<void> {
    await this.write((encoder) => encoder.chunk(content));
  }

  /** Writes the footer and syncs the file. @throws StorageFailure if the sync fails */
  async finish(): Promise<void> {
    await this.write((encoder) => encoder.footer());
    await syncFile(this.file, this.name);
  }

  private async write(encode: (encoder: SnapshotEncoder) => Uint8Array): Promise<void> {
    const offset = this.encoder.bytes;
    const bytes = encode(this.encoder);
    await wrapErrorsExceptNoSpace(`a write to ${this.name}`, () => this.file.write(offset, bytes));
  }
}

/** Reads a file sequentially in blocks of at least 512 KiB. */
class BufferedReader {
  private static readonly blockBytes = 512 * 1024;
  private buffer: Uint8Array = new Uint8Array(0);
  offset = 0;

  constructor(
    private readonly file: DiskFile,
    private readonly name: string,
  ) {}

  /** Returns the next `length` bytes without consuming them. @throws StorageDamage if the file is too short */
  async peek(length: number, what: string): Promise<Uint8Array> {
    if (this.buffer.length < length) {
      const bytes = Math.max(length, BufferedReader.blockBytes);
      this.buffer = await wrapErrors(`a read of ${this.name}`, () => this.file.read(this.offset, bytes));
    }
    if (this.buffer.length < length) {
      const end = this.offset + this.buffer.length;
      throw snapshotDamage(this.name, end, `the file ends here, before the end of ${what}`);
    }
    return this.buffer.subarray(0, length);
  }

  skip(length: number): void {
    this.buffer = this.buffer.subarray(length);
    this.offset += length;
  }

  async take(length: number, what: string): Promise<Uint8Array> {
    const bytes = await this.peek(length, what);
    this.skip(length);
    return bytes;
  }

  async remainingBytes(): Promise<number> {
    return (await wrapErrors(`a read of ${this.name}`, () => this.file.size())) - this.offset;
  }
}

export interface SnapshotContent {
  /** The last slot covered; `undefined` for the initial state. */
  readonly through: Slot | undefined;
  /**
   * Reads the chunks once, while the file is open. Each chunk is verified, but the file as a whole is valid only when
   * the iteration has ended without an error. Throws StorageDamage.
   */
  readonly chunks: AsyncIterable<Uint8Array>;
}

/** @param name of the file, for error messages. @throws StorageDamage, StorageFailure */
export async function readSnapshot(file: DiskFile, name: string): Promise<SnapshotContent> {
  const reader = new BufferedReader(file, name);
  const number = decodeHeader(await reader.take(headerBytes, 'the header'), name);
  return { through: throughSlot(number), chunks: readChunks(reader, name) };
}

async function* readChunks(reader: BufferedReader, name: string): AsyncGenerator<Uint8Array, void> {
  let totals = emptyTotals;
  for (;;) {
    const what = `chunk ${totals.chunks} or the footer`;
    const start = await reader.peek(chunkHeaderBytes, what);
    if (isFooter(start)) break;
    const offset = reader.offset;
    const header = decodeChunkHeader(start);
    if (header === undefined)
      throw snapshotDamage(name, offset, `checksum mismatch in the header of ${what}`);
    checkHeader(header, totals.chunks, name, offset);
    reader.skip(chunkHeaderBytes);
    const content = await reader.take(header.length, `chunk ${header.number}`);
    if (crc32(content) !== header.contentCrc) {
      throw snapshotDamage(name, offset, `checksum mismatch in chunk ${header.number}`);
    }
    totals = addChunk(totals, header);
    yield content;
  }
  const offset = reader.offset;
  const footer = await reader.take(footerBytes, 'the footer');
  if (Buffer.compare(footer, encodeFooter(totals)) !== 0) {
    const problem = `the footer does not match the ${totals.chunks} chunks (${totals.contentBytes} bytes) before it`;
    throw snapshotDamage(name, offset, problem);
  }
  const rest = await reader.remainingBytes();
  // Clients of etcd append a hash.
  if (rest > 0 && rest !== hashPadding(reader.offset) + hashBytes)
    throw snapshotDamage(name, reader.offset, `${rest} bytes follow the footer`);
}

function checkHeader({ length, number }: ChunkHeader, expected: number, name: string, offset: number): void {
  if (number !== expected) {
    throw snapshotDamage(name, offset, `found chunk ${number} instead of chunk ${expected}`);
  }
  if (length > chunkLimitBytes) {
    throw snapshotDamage(
      name,
      offset,
      `chunk ${number} has ${length} bytes; the limit is ${chunkLimitBytes}`,
    );
  }
}
