/**
 * A stable merge sort for more items than fit in memory. Sorted runs go to temporary files, which have no names, so that no copy of the
 * data remains if the process is killed. A few items need no file.
 */

import { randomUUID } from 'node:crypto';
import fs from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { deserialize, serialize } from 'node:v8';
import type { Files, OpenFile } from '../runtime/files.js';

export interface SortOptions<Item> {
  /** Default: the items keep their order. */
  readonly compare?: (one: Item, other: Item) => number;
  /** The size of an item's strings. */
  readonly bytesOf: (item: Item) => number;
  /** Default: that of the system for temporary files. */
  readonly directory?: string | undefined;
  /** The file system that has the directory. */
  readonly files?: Files;
  readonly memoryBytes?: number;
}

interface Run {
  readonly file: OpenFile;
  /** How often its items have been merged. */
  readonly level: number;
}

const defaultMemoryBytes = 8 * 1024 * 1024;
const itemOverheadBytes = 200;
const blockBytes = 128 * 1024;
const lengthBytes = 4;
/** Each run of a merge has a block in memory. */
const mergedRunsLimit = 8;

function namelessFile(directory: string, files: Files): Promise<OpenFile> {
  const path = join(directory, `synod-sort-${randomUUID()}`);
  return files.open(path, 'wx+', 0o600).finally(() => files.rm(path, { force: true }));
}

async function appendBlock(file: OpenFile, items: readonly unknown[]): Promise<void> {
  const block = Buffer.concat([Buffer.alloc(lengthBytes), serialize(items)]);
  block.writeUInt32LE(block.length - lengthBytes);
  await file.appendFile(block);
}

async function* itemsIn<Item>({ file }: Run): AsyncGenerator<Item, void> {
  const { size } = await file.stat();
  let position = 0;
  const read = async (length: number): Promise<Buffer> => {
    const buffer = Buffer.allocUnsafe(length);
    const { bytesRead } = await file.read(buffer, 0, length, position);
    if (bytesRead < length) throw new Error('a temporary file is incomplete');
    position += length;
    return buffer;
  };
  while (position < size) {
    const length = (await read(lengthBytes)).readUInt32LE();
    yield* deserialize(await read(length)) as Item[];
  }
}

/** The items must be plain data. */
export class ExternalSort<Item extends object> {
  /** Oldest first. */
  readonly #runs: Run[] = [];
  readonly #compare: (one: Item, other: Item) => number;
  #items: Item[] = [];
  #bytes = 0;

  constructor(private readonly options: SortOptions<Item>) {
    this.#compare = options.compare ?? (() => 0);
  }

  async add(item: Item): Promise<void> {
    this.#items.push(item);
    this.#bytes += this.options.bytesOf(item) + itemOverheadBytes;
    if (this.#bytes >= (this.options.memoryBytes ?? defaultMemoryBytes)) await this.#spill();
  }

  async *sorted(): AsyncGenerator<Item, void> {
    if (this.#runs.length === 0) return yield* this.#items.sort(this.#compare);
    await this.#spill();
    yield* this.#merged(this.#runs);
  }

  async close(): Promise<void> {
    await Promise.all(this.#runs.splice(0).map(({ file }) => file.close()));
  }

  async #spill(): Promise<void> {
    await this.#addRun(this.#items.sort(this.#compare), 0);
    this.#items = [];
    this.#bytes = 0;
    for (let level = 0; this.#runs.at(-mergedRunsLimit)?.level === level; level += 1) {
      const runs = this.#runs.splice(-mergedRunsLimit);
      try {
        await this.#addRun(this.#merged(runs), level + 1);
      } finally {
        await Promise.all(runs.map(({ file }) => file.close()));
      }
    }
  }

  async #addRun(items: Iterable<Item> | AsyncIterable<Item>, level: number): Promise<void> {
    const file = await namelessFile(this.options.directory ?? tmpdir(), this.options.files ?? fs);
    this.#runs.push({ file, level });
    const block: Item[] = [];
    let bytes = 0;
    for await (const item of items) {
      block.push(item);
      bytes += this.options.bytesOf(item) + itemOverheadBytes;
      if (bytes < blockBytes) continue;
      await appendBlock(file, block.splice(0));
      bytes = 0;
    }
    await appendBlock(file, block);
  }

  async *#merged(runs: readonly Run[]): AsyncGenerator<Item, void> {
    const heads: { item: Item; readonly rest: AsyncGenerator<Item, void> }[] = [];
    for (const rest of runs.map(itemsIn<Item>)) {
      const first = await rest.next();
      if (!first.done) heads.push({ item: first.value, rest });
    }
    while (heads.length > 0) {
      const least = heads.reduce((one, other) => (this.#compare(one.item, other.item) <= 0 ? one : other));
      yield least.item;
      const next = await least.rest.next();
      if (next.done) heads.splice(heads.indexOf(least), 1);
      else least.item = next.value;
    }
  }
}
