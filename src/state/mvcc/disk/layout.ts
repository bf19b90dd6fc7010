import type { TableBatch } from '../../../runtime/table.js';
import { Chunk, chunkCounters } from '../chunk.js';
import type { LeaseId } from '../version.js';

/** The first byte of a row's key. docs/internals/large-stores.md describes the rows. */
export const sections = {
  chunks: 'c',
  rest: 'd',
  counters: 'e',
  requestIds: 'i',
  keys: 'k',
  leases: 'l',
  deletions: 'p',
  records: 'r',
  spans: 's',
  unlinked: 't',
  values: 'v',
  erasures: 'x',
} as const;

/** The first key after all those with a prefix whose last byte is ASCII. */
export const after = (prefix: string): string =>
  prefix.slice(0, -1) + String.fromCharCode(prefix.charCodeAt(prefix.length - 1) + 1);

/** Names a stored version. */
export interface Place {
  readonly modRevision: number;
  /** The index of the change. Versions from before the file's history are numbered instead, because they can share an index. */
  readonly number: number;
}

/** Twelve bytes that sort as the two numbers do. */
export function addressOf(revision: number, number = 0): string {
  const high = revision / 2 ** 32;
  // prettier-ignore
  return String.fromCharCode(
    high >>> 24, (high >>> 16) & 255, (high >>> 8) & 255, high & 255,
    revision >>> 24, (revision >>> 16) & 255, (revision >>> 8) & 255, revision & 255,
    number >>> 24, (number >>> 16) & 255, (number >>> 8) & 255, number & 255,
  );
}

export const placeBytes = 12;

export function writePlace(view: DataView, offset: number, place: Place | undefined): void {
  view.setFloat64(offset, place?.modRevision ?? 0, true);
  view.setUint32(offset + 8, place?.number ?? 0, true);
}

export function readPlace(bytes: Buffer, offset: number): Place | undefined {
  const modRevision = readInteger(bytes, offset);
  return modRevision === 0 ? undefined : { modRevision, number: bytes.readUInt32LE(offset + 8) };
}

export const leasePrefix = (id: LeaseId): string => `${sections.leases}${id}:`;

export function putNumbers(batch: TableBatch, key: string, numbers: readonly number[]): void {
  let offset = batch.reserve(key, 8 * numbers.length);
  for (const number of numbers) offset = batch.buffer.writeDoubleLE(number, offset);
}

/** V8 stores small integers in place, but only in a field that has never held a double. */
export function readInteger(bytes: Buffer, offset: number): number {
  const value = bytes.readDoubleLE(offset);
  return Math.abs(value) < 2 ** 31 ? value | 0 : value;
}

/** Returns a function that reads the numbers of a row one after the other. */
export function numbersIn(bytes: Buffer): () => number {
  let offset = -8;
  return () => readInteger(bytes, (offset += 8));
}

export function putChunk(batch: TableBatch, chunk: Chunk): void {
  const { firstRevision, released } = chunk;
  const numbers = [
    firstRevision,
    released.first,
    released.second,
    ...chunkCounters.map((name) => chunk[name]),
  ];
  putNumbers(batch, sections.chunks + addressOf(firstRevision), numbers);
}

export function readChunk(bytes: Buffer): Chunk {
  const next = numbersIn(bytes);
  const chunk = new Chunk(next());
  chunk.released.add({ first: next(), second: next() });
  for (const name of chunkCounters) chunk[name] = next();
  return chunk;
}
