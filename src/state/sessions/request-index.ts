import { Hasher } from '../../runtime/hash.js';

const leastSlots = 64;

/** Two typed arrays have a slot for each record, and a third one for each bucket. Up to half of the slots are unused. */
export const indexBytesPerRecord = 2 * 3 * Int32Array.BYTES_PER_ELEMENT;

/**
 * Finds the sequences of the records that may have an id. A `Map` of a million ids would not fit into the heap of a small replica.
 *
 * Each record points to the previous one in its bucket. Records leave in the order of their arrival, so a chain simply ends at the
 * first one that has left. The arrays hold the low 32 bits of sequences.
 */
export class RequestIndex {
  #newest = new Int32Array(leastSlots);
  #previous = new Int32Array(leastSlots);
  #hashes = new Int32Array(leastSlots);
  /** The sequence of the next record. */
  next = 1;
  size = 0;
  /** An id is added directly after the search for it. */
  #lastId: string | undefined;
  #lastHash = 0;

  add(id: string): void {
    if (this.size === this.#hashes.length) this.#resize(2 * this.size);
    this.#link(this.next, this.#hashOf(id));
    this.next += 1;
    this.size += 1;
  }

  dropOldest(count: number): void {
    this.size -= count;
    const slots = this.#hashes.length;
    if (slots > leastSlots && 8 * this.size < slots) this.#resize(slots / 2);
  }

  /** Returns the first result of `read`, which gets the sequences from the newest on. */
  find<Found>(id: string, read: (sequence: number, id: string) => Found | undefined): Found | undefined {
    const hash = this.#hashOf(id);
    const mask = this.#hashes.length - 1;
    let link = this.#newest[hash & mask] ?? 0;
    for (let lastAge = 0, age = (this.next - link) >>> 0; age > lastAge && age <= this.size;) {
      const found = this.#hashes[link & mask] === hash ? read(this.next - age, id) : undefined;
      if (found !== undefined) return found;
      link = this.#previous[link & mask] ?? 0;
      lastAge = age;
      age = (this.next - link) >>> 0;
    }
    return undefined;
  }

  #hashOf(id: string): number {
    if (id !== this.#lastId) this.#lastHash = new Hasher().text(id).finish().first;
    this.#lastId = id;
    return this.#lastHash;
  }

  #link(sequence: number, hash: number): void {
    const mask = this.#hashes.length - 1;
    this.#hashes[sequence & mask] = hash;
    this.#previous[sequence & mask] = this.#newest[hash & mask] ?? 0;
    this.#newest[hash & mask] = sequence;
  }

  #resize(slots: number): void {
    const hashes = this.#hashes;
    this.#newest = new Int32Array(slots);
    this.#previous = new Int32Array(slots);
    this.#hashes = new Int32Array(slots);
    for (let sequence = this.next - this.size; sequence < this.next; sequence += 1)
      this.#link(sequence, hashes[sequence & (hashes.length - 1)] ?? 0);
  }
}
