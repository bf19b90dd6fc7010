/**
 * etcd's format orders the keys by revision, but several groups return them by key. To avoid a second copy for sorting, the file is laid
 * out from the sizes of the entries and written with gaps. The second pass over the keys then fills each gap.
 */

import { createHash } from 'node:crypto';
import type { Clock } from '../runtime/clock.js';
import type { OpenFile } from '../runtime/files.js';
import { TimeSlices, type Sliced } from '../runtime/time-slices.js';
import { valueBytesOf } from '../state/mvcc/version.js';
import type { SavedKeys } from '../state/snapshot/saved-keys.js';
import type { Entry } from './bolt-format.js';
import { valueOffsetsIn, type Page } from './bolt-writer.js';
import { boltFile, encodeVersion, revisionKey } from './export.js';
import { readable, writeVerified } from './file.js';
import { verifySaved, type EtcdOutput } from './save.js';

const hashedPartBytes = 256 * 1024;
/** Entries that are sorted between two looks at the clock. */
const entriesPerStep = 4096;

/** A list of numbers outside the heap. */
class Numbers {
  length = 0;
  #items = new Float64Array(1024);

  at(position: number): number {
    return this.#items[position] ?? 0;
  }

  push(number: number): void {
    if (this.length === this.#items.length) {
      const items = new Float64Array(2 * this.length);
      items.set(this.#items);
      this.#items = items;
    }
    this.#items[this.length++] = number;
  }
}

/** Returns the positions of the numbers in their order. It is a merge sort, because sorting an array cannot be interrupted. */
function* sortedPositions(numbers: Numbers): Sliced<Uint32Array> {
  const { length } = numbers;
  let [from, to] = [new Uint32Array(length), new Uint32Array(length)];
  for (let position = 0; position < length; position += 1) from[position] = position;
  for (let width = 1; width < length; width *= 2) {
    for (let start = 0; start < length; start += 2 * width) {
      const [middle, end] = [Math.min(start + width, length), Math.min(start + 2 * width, length)];
      for (let [left, right, next] = [start, middle, start]; next < end; next += 1) {
        const isLeft =
          right === end || (left < middle && numbers.at(from[left] ?? 0) <= numbers.at(from[right] ?? 0));
        to[next] = from[isLeft ? left++ : right++] ?? 0;
        if (next % entriesPerStep === 0) yield;
      }
    }
    [from, to] = [to, from];
  }
  return from;
}

/** The entry of the key at a position in the order of the keys, without its content. */
class Gap implements Entry {
  constructor(
    readonly key: Buffer,
    readonly value: Uint8Array,
    readonly position: number,
  ) {}
}

function* gaps(order: Uint32Array, revisions: Numbers, sizes: Numbers): Generator<Gap> {
  let [revision, index, zeros] = [0, 0, new Uint8Array()];
  for (const position of order) {
    index = revisions.at(position) === revision ? index + 1 : 0;
    revision = revisions.at(position);
    if (zeros.length < sizes.at(position)) zeros = new Uint8Array(2 * sizes.at(position));
    yield new Gap(revisionKey(revision, index), zeros.subarray(0, sizes.at(position)), position);
  }
}

async function writeAt(handle: OpenFile, bytes: Uint8Array, offset: number): Promise<void> {
  for (let done = 0; done < bytes.length;)
    done += (await handle.write(bytes, done, bytes.length - done, offset + done)).bytesWritten;
}

async function appendHash(handle: OpenFile, onActivity?: () => void): Promise<void> {
  const [file, hash] = [await readable(handle), createHash('sha256')];
  for (let offset = 0; offset < file.bytes; offset += hashedPartBytes)
    hash.update(await file.read(offset, hashedPartBytes).finally(onActivity));
  await writeAt(handle, hash.digest(), file.bytes);
}

/** As `saveAsEtcd`, in up to 48 bytes of memory for each key. */
export async function saveKeysAsEtcd(
  keys: SavedKeys,
  { path, signal, onActivity, files }: EtcdOutput,
  clock: Clock,
): Promise<number> {
  const [revisions, sizes] = [new Numbers(), new Numbers()];
  for await (const versions of keys.pages(false))
    for (const version of versions) {
      onActivity?.();
      revisions.push(version.modRevision);
      sizes.push(encodeVersion({ ...version, value: '\0'.repeat(valueBytesOf(version)) }).length);
    }
  const [state, slices] = [keys.rest(), new TimeSlices(clock)];
  const order = await slices.complete(sortedPositions(revisions));
  const offsets = new Float64Array(order.length);
  const onPage = (page: Page): void => {
    for (const [entry, offset] of valueOffsetsIn(page))
      if (entry instanceof Gap) offsets[entry.position] = offset;
  };
  async function write(handle: OpenFile): Promise<void> {
    for await (const { bytes } of boltFile(state, () => gaps(order, revisions, sizes), slices, onPage)) {
      signal.throwIfAborted();
      await handle.appendFile(bytes);
      onActivity?.();
    }
    let position = 0;
    for await (const versions of keys.pages(true))
      for (const version of versions) {
        const bytes = encodeVersion(version);
        if (bytes.length !== sizes.at(position) || version.modRevision !== revisions.at(position))
          throw new RangeError('two reads of the same revision differ');
        await writeAt(handle, bytes, offsets[position++] ?? 0);
        onActivity?.();
      }
    if (position !== order.length) throw new RangeError('two reads of the same revision differ');
    await appendHash(handle, onActivity);
  }
  return writeVerified(path, write, (file) => verifySaved(file, state, signal, onActivity), files);
}
