/**
 * etcd's format orders the keys by revision, but a store lists them by key. Sorting an array cannot be interrupted, so the entries are
 * sorted in short runs as they are added, and merged as they are read. A run is packed into varints, which take up to about 8 bytes for
 * each entry, outside the heap.
 */

import { varintBytes, writeVarint } from '../runtime/protobuf.js';

interface OrderedEntry {
  readonly revision: number;
  /** Lets the caller find the version again, and orders the entries of one revision. */
  readonly number: number;
}

const runEntries = 4096;
const varintLimitBytes = varintBytes(Number.MAX_SAFE_INTEGER);

const compare = (one: OrderedEntry, other: OrderedEntry): number =>
  one.revision - other.revision || one.number - other.number;

function pack(sorted: readonly OrderedEntry[]): Uint8Array {
  const bytes = Buffer.allocUnsafe(2 * varintLimitBytes * sorted.length);
  let offset = 0;
  let previousRevision = 0;
  for (const { revision, number } of sorted) {
    offset = writeVarint(bytes, revision - previousRevision, offset);
    offset = writeVarint(bytes, number, offset);
    previousRevision = revision;
  }
  return new Uint8Array(bytes.subarray(0, offset));
}

function* unpack(run: Uint8Array): Generator<OrderedEntry, undefined> {
  let offset = 0;
  const read = (): number => {
    const byte = run[offset++] ?? 0;
    return byte < 128 ? byte : byte - 128 + 128 * read();
  };
  for (let revision = 0; offset < run.length;) {
    revision += read();
    yield { revision, number: read() };
  }
}

function* merge(runs: readonly Uint8Array[]): Generator<OrderedEntry, undefined> {
  if (runs.length <= 1) return yield* unpack(runs[0] ?? new Uint8Array());
  const middle = Math.floor(runs.length / 2);
  const others = merge(runs.slice(middle));
  let other = others.next().value;
  for (const entry of merge(runs.slice(0, middle))) {
    for (; other !== undefined && compare(other, entry) < 0; other = others.next().value) yield other;
    yield entry;
  }
  if (other !== undefined) yield other;
  yield* others;
}

export class RevisionOrder {
  readonly #runs: Uint8Array[] = [];
  readonly #unsorted: OrderedEntry[] = [];

  add(revision: number, number: number): void {
    this.#unsorted.push({ revision, number });
    if (this.#unsorted.length === runEntries) this.#endRun();
  }

  /** Can be called several times. */
  sorted(): Iterable<OrderedEntry> {
    if (this.#unsorted.length > 0) this.#endRun();
    return merge(this.#runs);
  }

  #endRun(): void {
    this.#runs.push(pack(this.#unsorted.splice(0).sort(compare)));
  }
}
