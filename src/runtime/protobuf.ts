import { isUtf8 } from 'node:buffer';

/**
 * Protocol Buffers by hand, for the few messages that every request contains. Generated code handles all others.
 */

/** Encoded size of a whole number from 0 to 2^53 − 1. */
export function varintBytes(value: number): number {
  let bytes = 1;
  for (let rest = value; rest >= 128; rest = Math.floor(rest / 128)) bytes += 1;
  return bytes;
}

/** Writes a whole number from 0 to 2^53 − 1. Returns the offset behind it. */
export function writeVarint(target: Uint8Array, value: number, offset: number): number {
  let rest = value;
  let end = offset;
  for (; rest >= 2 ** 31; rest = Math.floor(rest / 128)) target[end++] = (rest % 128) | 128;
  for (; rest >= 128; rest >>>= 7) target[end++] = (rest & 127) | 128;
  target[end++] = rest;
  return end;
}

/** Encoded size of a field with a number, and a field number below 16. Encoders omit the number 0. */
export const numberFieldBytes = (value: number): number => (value === 0 ? 0 : 1 + varintBytes(value));

/** Writes a field with a number unless that is 0. Returns the offset behind it. */
export function writeNumberField(target: Uint8Array, tag: number, value: number, offset: number): number {
  if (value === 0) return offset;
  target[offset] = tag;
  return writeVarint(target, value, offset + 1);
}

/** Encoded size of a field with `length` bytes, with a field number below 16. */
export const bytesFieldBytes = (length: number): number => 1 + varintBytes(length) + length;

/** Writes the beginning of a field with bytes, text or a message. Returns the offset of the content. */
export function writeLength(target: Uint8Array, tag: number, length: number, offset: number): number {
  target[offset] = tag;
  return writeVarint(target, length, offset + 1);
}

/** Writes a field with bytes. Returns the offset behind it. */
export function writeBytesField(target: Uint8Array, tag: number, bytes: Uint8Array, offset: number): number {
  const start = writeLength(target, tag, bytes.length, offset);
  target.set(bytes, start);
  return start + bytes.length;
}

/** Encoded size of a field with text of `length` bytes. Encoders omit empty text. */
export const textFieldBytes = (length: number): number => (length === 0 ? 0 : bytesFieldBytes(length));

/**
 * Writes a field with text unless that is empty. Returns the offset behind it.
 * @param length of the text in UTF-8
 */
export function writeTextField(
  target: Buffer,
  tag: number,
  text: string,
  length: number,
  offset: number,
): number {
  if (length === 0) return offset;
  const start = writeLength(target, tag, length, offset);
  // Both encodings are equal for ASCII, and Latin-1 is copied faster.
  return start + target.write(text, start, length === text.length ? 'latin1' : 'utf8');
}

/** Up to this length, a loop takes less time than a call of native code. */
const shortTextBytes = 64;

function isShortAscii(source: Uint8Array, start: number, end: number): boolean {
  if (end - start > shortTextBytes) return false;
  let bits = 0;
  for (let index = start; index < end; index += 1) bits |= source[index] ?? 0;
  return bits < 0x80;
}

/** Reads the fields of a message in the order in which encoders write them. */
export class FieldReader {
  /** No field begins here or later. */
  protected end: number;
  #position = 0;

  constructor(private readonly source: Uint8Array) {
    this.end = source.length;
  }

  get isAtEnd(): boolean {
    return this.#position === this.source.length;
  }

  /** Number of the bytes read. */
  get position(): number {
    return this.#position;
  }

  isNext(tag: number): boolean {
    return this.#position < this.end && this.source[this.#position] === tag;
  }

  /** Reads a number, which is 0 if another field comes next. Returns undefined if it is cut off or above 2^53 − 1. */
  number(tag: number): number | undefined {
    if (!this.isNext(tag)) return 0;
    this.#position += 1;
    return this.#varint();
  }

  /**
   * Continues with the content of a field and returns its end. Returns undefined, and stays where it is, if another field comes
   * next or this one is cut off.
   */
  enter(tag: number): number | undefined {
    if (!this.isNext(tag)) return undefined;
    const start = this.#position;
    this.#position += 1;
    const length = this.#varint();
    if (length !== undefined && length <= this.source.length - this.#position) return this.#position + length;
    this.#position = start;
    return undefined;
  }

  /** @param position end of a field */
  skipTo(position: number): void {
    this.#position = position;
  }

  /** Reads bytes, text or a message without a copy. Returns undefined as `enter` does. */
  bytes(tag: number): Uint8Array | undefined {
    const end = this.enter(tag);
    if (end === undefined) return undefined;
    const start = this.#position;
    this.#position = end;
    return this.source.subarray(start, end);
  }

  /** Skips a text of 1 to `limitBytes` bytes, and returns its start. Returns undefined unless there is a valid one. */
  skipText(tag: number, limitBytes: number): number | undefined {
    const end = this.enter(tag);
    const start = this.#position;
    if (end === undefined || end === start || end - start > limitBytes) return undefined;
    this.#position = end;
    return isShortAscii(this.source, start, end) || isUtf8(this.source.subarray(start, end))
      ? start
      : undefined;
  }

  #varint(): number | undefined {
    const first = this.source[this.#position];
    if (first !== undefined && first < 128) {
      this.#position += 1;
      return first;
    }
    let value = 0;
    for (let factor = 1; factor <= 2 ** 49; factor *= 128) {
      const byte = this.source[this.#position];
      if (byte === undefined) return undefined;
      this.#position += 1;
      value += (byte & 127) * factor;
      if (byte < 128) return Number.isSafeInteger(value) ? value : undefined;
    }
    return undefined;
  }
}
