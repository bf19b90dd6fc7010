import { createHash } from 'node:crypto';
import { bufferOf } from '../runtime/bytes.js';
import {
  bucketHeadBytes,
  elementBytes,
  formatVersion,
  hashBytes,
  magic,
  metaAt,
  metaChecksum,
  pageHeadBytes,
  pageKinds,
  type Entry,
  type ReadableFile,
} from './bolt-format.js';
import { ReadAheadFile } from './read-ahead-file.js';

export type { ReadableFile };

interface Meta {
  readonly pageBytes: number;
  readonly root: number;
  readonly pages: number;
  readonly transaction: bigint;
}

/** bbolt uses the page size of the machine that created the file. */
const pageSizes = [4096, 8192, 16_384, 32_768, 65_536];
/** A leaf can hold several values of the largest size. */
const spanLimitBytes = 256 * 1024 * 1024;
const depthLimit = 64;
const blockBytes = 1024 * 1024;
const sectorBytes = 512;

function check(holds: boolean, problem: string): asserts holds {
  if (!holds) throw new RangeError(problem);
}

const hasMagic = (page: Buffer): boolean =>
  page.length >= metaAt.version && page.readUInt32LE(metaAt.magic) === magic;

export const isBoltFile = async (file: ReadableFile): Promise<boolean> =>
  hasMagic(await file.read(0, metaAt.end));

async function readMeta(file: ReadableFile, offset: number): Promise<Meta> {
  const page = await file.read(offset, metaAt.end);
  check(page.length === metaAt.end, 'it ends within its first pages');
  check(
    hasMagic(page) && page.readBigUInt64LE(metaAt.checksum) === metaChecksum(page),
    'a meta page has a wrong checksum',
  );
  const pageBytes = page.readUInt32LE(metaAt.pageBytes);
  check(
    page.readUInt32LE(metaAt.version) === formatVersion && pageSizes.includes(pageBytes),
    'its version or page size is unknown',
  );
  return {
    pageBytes,
    root: Number(page.readBigUInt64LE(metaAt.root)),
    pages: Number(page.readBigUInt64LE(metaAt.pages)),
    transaction: page.readBigUInt64LE(metaAt.transaction),
  };
}

function part(page: Buffer, start: number, length: number): Buffer {
  check(start + length <= page.length, 'an element reaches beyond its page');
  return page.subarray(start, start + length);
}

async function sha256Of(file: ReadableFile, bytes: number): Promise<Uint8Array> {
  const hash = createHash('sha256');
  for (let offset = 0; offset < bytes; offset += blockBytes)
    hash.update(await file.read(offset, Math.min(blockBytes, bytes - offset)));
  return hash.digest();
}

/** Reads a file of bbolt page by page. All methods throw RangeError if it is damaged. */
export class BoltReader {
  readonly #buckets = new Map<string, Buffer>();

  private constructor(
    private readonly file: ReadableFile,
    private readonly meta: Meta,
  ) {}

  /** Unlike bbolt, this rejects a file with one damaged meta page: the other may lack the last writes. */
  static async open(file: ReadableFile): Promise<BoltReader> {
    const first = await readMeta(file, 0);
    const second = await readMeta(file, first.pageBytes);
    const meta = second.transaction > first.transaction ? second : first;
    const expectedBytes = meta.pages * meta.pageBytes;
    check(file.bytes >= expectedBytes, `it has ${file.bytes} bytes instead of at least ${expectedBytes}`);
    check([0, hashBytes].includes(file.bytes % sectorBytes), 'it ends neither with a page nor with a hash');
    const reader = new BoltReader(new ReadAheadFile(file), meta);
    for await (const entries of reader.#leaves(await reader.#page(meta.root), new Set(), 0))
      for (const { key, value } of entries) reader.#buckets.set(key.toString('latin1'), bufferOf(value));
    return reader;
  }

  /** In the order of the file. */
  get bucketNames(): string[] {
    return [...this.#buckets.keys()];
  }

  get usedBytes(): number {
    return this.meta.pages * this.meta.pageBytes;
  }

  /** True for a snapshot, and false for the database of a member. */
  get hasHash(): boolean {
    return this.file.bytes % sectorBytes === hashBytes;
  }

  /** @param hashOf returns the SHA-256 of the first bytes of the file */
  async verifyHash(hashOf = (bytes: number) => sha256Of(this.file, bytes)): Promise<void> {
    const end = this.file.bytes - hashBytes;
    const hash = await hashOf(end);
    check((await this.file.read(end, hashBytes)).equals(hash), 'its SHA-256 does not match its content');
  }

  /** The entries of a bucket in the order of their keys; none if it does not exist. */
  async *entries(bucket: string): AsyncGenerator<Entry> {
    for await (const entries of this.leaves(bucket)) yield* entries;
  }

  /** As `entries`, a page at a time. */
  async *leaves(bucket: string): AsyncGenerator<readonly Entry[]> {
    const head = this.#buckets.get(bucket);
    if (head === undefined) return;
    const root = Number(part(head, 0, bucketHeadBytes).readBigUInt64LE());
    // A small bucket is stored within its head.
    const page = root === 0 ? head.subarray(bucketHeadBytes) : await this.#page(root);
    let last: Buffer = Buffer.alloc(0);
    for await (const entries of this.#leaves(page, new Set(), 0)) {
      for (const { key } of entries) {
        check(last.compare(key) < 0, 'its keys are out of order');
        last = key;
      }
      yield entries;
    }
  }

  async #page(id: number): Promise<Buffer> {
    const { pageBytes, pages } = this.meta;
    check(id < pages, `page ${id} is beyond its end`);
    const first = part(await this.file.read(id * pageBytes, pageBytes), 0, pageBytes);
    const span = 1 + first.readUInt32LE(12);
    check(
      Number(first.readBigUInt64LE()) === id && id + span <= pages && span * pageBytes <= spanLimitBytes,
      `page ${id} has an invalid header`,
    );
    return span === 1 ? first : this.file.read(id * pageBytes, span * pageBytes);
  }

  async *#leaves(page: Buffer, seen: Set<number>, depth: number): AsyncGenerator<Entry[]> {
    const kind = part(page, 0, pageHeadBytes).readUInt16LE(8);
    const starts = Array.from(
      { length: page.readUInt16LE(10) },
      (_, index) => pageHeadBytes + index * elementBytes,
    );
    let position = pageHeadBytes + part(page, pageHeadBytes, starts.length * elementBytes).length;
    // The content follows the elements without gaps, which exposes a wrong count or length in a file without a hash.
    const next = (length: number, at = position): Buffer => {
      check(at === position, 'the elements of a page overlap or leave a gap');
      position += length;
      return part(page, at, length);
    };
    if (kind === pageKinds.leaf) {
      check(starts.length > 0 || depth === 0, 'a page is empty');
      yield starts.map((start) => ({
        key: next(page.readUInt32LE(start + 8), start + page.readUInt32LE(start + 4)),
        value: next(page.readUInt32LE(start + 12)),
      }));
      return;
    }
    check(
      kind === pageKinds.branch && starts.length > 0 && depth < depthLimit,
      'a page is neither a branch nor a leaf',
    );
    for (const start of starts) {
      next(page.readUInt32LE(start + 4), start + page.readUInt32LE(start));
      const child = Number(page.readBigUInt64LE(start + 8));
      check(!seen.has(child), `page ${child} is used twice`);
      seen.add(child);
      yield* this.#leaves(await this.#page(child), seen, depth + 1);
    }
  }
}
