import { Buffer } from 'node:buffer';
import { dataViewOf, writeBinaryString } from './bytes.js';

/** A 64-bit hash as two signed 32-bit integers, which V8 stores without a heap allocation. */
export interface Hash64 {
  readonly first: number;
  readonly second: number;
}

/** As a signed number, V8 need not convert it at each use. */
const firstPrime = 0xcc9e2d51 | 0;
const secondPrime = 0x1b873593;
const firstStep = 0x38495ab5;
const secondStep = 0x561ccd1b;

/** The finalizer of MurmurHash3. */
function mix(word: number): number {
  const once = Math.imul(word ^ (word >>> 16), 0x85ebca6b);
  const twice = Math.imul(once ^ (once >>> 13), 0xc2b2ae35);
  return twice ^ (twice >>> 16);
}

/** From this length on, reading whole words through a view is faster than assembling them from bytes. */
const leastViewedBytes = 48;
const copy = Buffer.alloc(16 * 1024);
const copiedWords = dataViewOf(copy);

/** Initial state of a `Hasher`. */
export const emptyHash: Hash64 = { first: 0x2545f491, second: 0x14057b7e };

/**
 * Incremental hash of text and numbers. Text is hashed by UTF-16 code unit, so the result does not depend on how a text
 * is split, and the hash of a value can be continued when text is appended.
 *
 * Not cryptographic: detects faults of memory, disk and software, not forged values.
 */
export class Hasher implements Hash64 {
  // A field that is only declared needs no initializer, which would be a further call for each hash.
  declare first: number;
  declare second: number;

  /** @param from state to continue from */
  constructor(from: Hash64 = emptyHash) {
    this.first = from.first;
    this.second = from.second;
  }

  text(text: string): this {
    for (let index = 0; index < text.length; index += 1) this.word(text.charCodeAt(index));
    return this;
  }

  /** Hashes the bytes from `start` on, and their number. */
  bytes(bytes: Uint8Array, start = 0): this {
    const { length } = bytes;
    let index =
      length - start < leastViewedBytes ? start : this.words(dataViewOf(bytes), start, length, false);
    for (; index + 4 <= length; index += 4)
      this.word(
        ((bytes[index] ?? 0) << 24) |
          ((bytes[index + 1] ?? 0) << 16) |
          ((bytes[index + 2] ?? 0) << 8) |
          (bytes[index + 3] ?? 0),
      );
    for (; index < length; index += 1) this.word(bytes[index] ?? 0);
    return this.number(length - start);
  }

  /**
   * Hashes a text with one code unit a byte, four bytes at a time. Leaves out the last `length % 4` bytes, so that the hash can be
   * continued when bytes are appended; `rest` adds them.
   * @param from multiple of 4
   */
  groups(text: string, from = 0): this {
    let index = from;
    while (text.length - index >= leastViewedBytes) {
      const part = text.slice(index, index + copy.length);
      index += this.words(copiedWords, 0, writeBinaryString(copy, part, 0), true);
    }
    for (; index + 4 <= text.length; index += 4)
      this.word(
        text.charCodeAt(index) |
          (text.charCodeAt(index + 1) << 8) |
          (text.charCodeAt(index + 2) << 16) |
          (text.charCodeAt(index + 3) << 24),
      );
    return this;
  }

  /** Hashes bytes as `groups` hashes the same bytes as text. */
  groupsOf(bytes: Uint8Array, start: number, end: number): this {
    let index = end - start < leastViewedBytes ? start : this.words(dataViewOf(bytes), start, end, true);
    for (; index + 4 <= end; index += 4)
      this.word(
        (bytes[index] ?? 0) |
          ((bytes[index + 1] ?? 0) << 8) |
          ((bytes[index + 2] ?? 0) << 16) |
          ((bytes[index + 3] ?? 0) << 24),
      );
    return this;
  }

  /** Hashes what `groups` left out, and the length. */
  rest(text: string): this {
    let word = 0;
    for (let index = text.length - (text.length % 4); index < text.length; index += 1)
      word = (word << 8) | text.charCodeAt(index);
    this.word(word);
    this.word(text.length);
    return this;
  }

  /** Hashes the low 32 bits of an integer. */
  low32(value: number): this {
    this.word(value | 0);
    return this;
  }

  /** Hashes an integer of at most 53 bits. */
  number(value: number): this {
    this.word(value | 0);
    this.word((value / 0x100000000) | 0);
    return this;
  }

  hash64({ first, second }: Hash64): this {
    this.word(first);
    this.word(second);
    return this;
  }

  /** Finalizes the hash. No input may follow. */
  finish(): this {
    this.first = mix((this.first + this.second) | 0);
    this.second = mix(this.second ^ this.first);
    return this;
  }

  /** Does what `word` does for each whole word of a range, and returns the offset after the last one. */
  private words(view: DataView, start: number, end: number, isLittleEndian: boolean): number {
    // In the bundle, the constants of a module are variables, which V8 would load and check in each iteration.
    const firstFactor = firstPrime | 0;
    const secondFactor = secondPrime | 0;
    const firstAddend = firstStep | 0;
    const secondAddend = secondStep | 0;
    const { imul } = Math;
    let first = this.first | 0;
    let second = this.second | 0;
    // The same goes for the types of the arguments.
    const last = (end - 4) | 0;
    const isLittle = Number(isLittleEndian) === 1;
    let index = start | 0;
    for (; index <= last; index = (index + 4) | 0) {
      const word = view.getInt32(index, isLittle);
      first = imul(first ^ word, firstFactor);
      second = imul(second ^ word, secondFactor);
      first = (((first << 13) | (first >>> 19)) + firstAddend) | 0;
      second = (((second << 17) | (second >>> 15)) + secondAddend) | 0;
    }
    this.first = first;
    this.second = second;
    return index;
  }

  private word(word: number): void {
    const first = Math.imul(this.first ^ word, firstPrime);
    const second = Math.imul(this.second ^ word, secondPrime);
    this.first = (((first << 13) | (first >>> 19)) + firstStep) | 0;
    this.second = (((second << 17) | (second >>> 15)) + secondStep) | 0;
  }
}

/** Order-independent sum of the hashes of a set, with removal. */
export class HashSum implements Hash64 {
  first = 0;
  second = 0;

  add({ first, second }: Hash64): void {
    this.first = (this.first + first) | 0;
    this.second = (this.second + second) | 0;
  }

  subtract({ first, second }: Hash64): void {
    this.first = (this.first - first) | 0;
    this.second = (this.second - second) | 0;
  }
}

const hash64Length = 8;

/** Encodes a hash, big-endian. */
export function hash64Bytes({ first, second }: Hash64): Uint8Array {
  const bytes = new Uint8Array(hash64Length);
  for (let index = 0; index < 4; index += 1) {
    bytes[index] = first >> (24 - 8 * index);
    bytes[4 + index] = second >> (24 - 8 * index);
  }
  return bytes;
}

/** Decodes the output of `hash64Bytes`. @throws RangeError if the length is wrong */
export function hash64From(bytes: Uint8Array): Hash64 {
  if (bytes.length !== hash64Length)
    throw new RangeError(`a hash has ${bytes.length} bytes, not ${hash64Length}`);
  const view = dataViewOf(bytes);
  return { first: view.getInt32(0), second: view.getInt32(4) };
}

export const sameHash = (one: Hash64, other: Hash64): boolean =>
  one.first === other.first && one.second === other.second;
