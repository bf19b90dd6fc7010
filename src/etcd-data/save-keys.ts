/**
 * etcd's format orders the keys by revision, but several groups return them by key. To avoid a second copy for sorting, the file is laid
 * out from the sizes of the entries and written with gaps. The second pass over the keys then fills each gap.
 */

import { createHash } from 'node:crypto';
import type { Clock } from '../runtime/clock.js';
import type { OpenFile } from '../runtime/files.js';
import { TimeSlices } from '../runtime/time-slices.js';
import type { SavedKeys } from '../state/snapshot/saved-keys.js';
import type { Entry } from './bolt-format.js';
import { valueOffsetsIn, type Page } from './bolt-writer.js';
import { boltFile } from './export.js';
import { readable, writeVerified } from './file.js';
import { encodedBytesOf, encodeVersion, revisionKey } from './key-entries.js';
import { RevisionOrder } from './revision-order.js';
import { verifySaved, type EtcdOutput } from './save.js';

const hashedPartBytes = 256 * 1024;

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

/** The entry of the key at a position in the order of the keys, without its content. */
class Gap implements Entry {
  constructor(
    readonly key: Buffer,
    readonly value: Uint8Array,
    readonly position: number,
  ) {}
}

function* gaps(order: RevisionOrder, sizes: Numbers): Generator<Gap> {
  let previousRevision = 0;
  let index = 0;
  let zeros = new Uint8Array();
  for (const { revision, number: position } of order.sorted()) {
    index = revision === previousRevision ? index + 1 : 0;
    previousRevision = revision;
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
  const order = new RevisionOrder();
  for await (const versions of keys.pages(false))
    for (const version of versions) {
      onActivity?.();
      order.add(version.modRevision, revisions.length);
      revisions.push(version.modRevision);
      sizes.push(encodedBytesOf(version));
    }
  const [state, slices] = [keys.rest(), new TimeSlices(clock)];
  const offsets = new Float64Array(sizes.length);
  const onPage = (page: Page): void => {
    for (const [entry, offset] of valueOffsetsIn(page))
      if (entry instanceof Gap) offsets[entry.position] = offset;
  };
  async function write(handle: OpenFile): Promise<void> {
    for await (const { bytes } of boltFile(state, () => gaps(order, sizes), slices, onPage)) {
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
    if (position !== sizes.length) throw new RangeError('two reads of the same revision differ');
    await appendHash(handle, onActivity);
  }
  return writeVerified(path, write, (file) => verifySaved(file, state, signal, onActivity), files);
}
