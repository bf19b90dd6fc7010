/**
 * To prove that a key is missing, the table verifies both of its neighbours, which takes four times as long as finding a key. Each put
 * of a new key needs that proof. This Bloom filter gives it without a read. It is never stored: commits fill it from the index, in order,
 * and only as fast as lookups of missing keys make that worthwhile.
 */

import { ampleMemory } from '../../../runtime/memory-plan.js';

/** At this load, about 3 % of the missing keys still need a read. */
const keysPerWord = 4;
/** A new filter has room for so many times the present keys. */
const growthFactor = 8;
const leastWords = 4;
const greatestWords = ampleMemory.bytesFor('keyFilter') / Int32Array.BYTES_PER_ELEMENT;
/** Reading so many rows in order takes as long as one lookup of a missing key. */
const rowsPerMiss = 6;

/** FNV-1a. Keys that collide only cost a read. */
function hashOf(key: string): number {
  let hash = 0x811c9dc5 | 0;
  for (let index = 0; index < key.length; index += 1)
    hash = Math.imul(hash ^ key.charCodeAt(index), 0x01000193);
  return hash ^ (hash >>> 15);
}

/** All four bits of a key are in one word, so a lookup has one cache miss. */
function bitsOf(hash: number): number {
  const mixed = Math.imul(hash, 0x9e3779b1);
  return (1 << (mixed >>> 27)) | (1 << (mixed >>> 22)) | (1 << (mixed >>> 17)) | (1 << (mixed >>> 12));
}

export class KeyFilter {
  #words = new Int32Array(0);
  /** Deleted keys stay in the filter, so they count too. */
  #addedCount = 0;
  /** The filter has all stored keys before this one. Undefined if it has all. */
  #nextKey: string | undefined = '';
  #missCount = 0;

  /** If false, the key may be stored. */
  excludes(key: string): boolean {
    if (this.#nextKey !== undefined && key >= this.#nextKey) return false;
    const hash = hashOf(key);
    return (bitsOf(hash) & ~(this.#words[this.#positionOf(hash)] ?? 0)) !== 0;
  }

  /** To be called for each read that did not find its key. */
  countMiss(): void {
    this.#missCount += 1;
  }

  /** Must precede the commit of the key. */
  add(key: string): void {
    if (this.#words.length === 0) return;
    const hash = hashOf(key);
    const position = this.#positionOf(hash);
    const before = this.#words[position] ?? 0;
    this.#words[position] = before | bitsOf(hash);
    if (this.#words[position] !== before) this.#addedCount += 1;
  }

  /**
   * Adds further stored keys, and yields the bytes of each step. A full filter starts again, so no added key may be waiting for its commit.
   * @param keysFrom returns the stored keys in order
   */
  *extend(
    keysFrom: (first: string) => Iterable<string>,
    keyCount: number,
    limitRows: number,
  ): Generator<number> {
    let restRows = rowsPerMiss * Math.min(this.#missCount, limitRows);
    this.#missCount = 0;
    if (restRows === 0) return;
    if (this.#addedCount >= keysPerWord * this.#words.length) this.#restart(keyCount);
    if (this.#nextKey === undefined || this.#words.length === 0) return;
    for (const key of keysFrom(this.#nextKey)) {
      this.#nextKey = key;
      if (restRows-- === 0) return;
      this.add(key);
      yield key.length;
    }
    this.#nextKey = undefined;
  }

  #restart(keyCount: number): void {
    // The index also has deleted keys, which can fill a filter before it is complete.
    const rowCount = this.#nextKey === undefined ? keyCount : Math.max(keyCount, this.#addedCount);
    const neededWords = Math.ceil(rowCount / keysPerWord);
    const words = Math.min(greatestWords, leastWords + growthFactor * neededWords);
    // A filter without room to grow would be built again and again.
    this.#words = new Int32Array(words < 2 * neededWords ? 0 : words);
    this.#addedCount = 0;
    this.#nextKey = '';
  }

  #positionOf(hash: number): number {
    return (hash >>> 1) % this.#words.length;
  }
}
