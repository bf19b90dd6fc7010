import { isUtf8 } from 'node:buffer';
import { bufferOf, readBinaryString, writeBinaryString } from './bytes.js';

/**
 * A reader and a writer of Protocol Buffers for the messages that every request contains, where generated code would take longer
 * than the rest of the request. Generated code handles all other messages.
 */

/** The numbers of fields by their names. Each is below 32, so that the first byte of a field identifies it. */
type Tags = Readonly<Record<string, number>>;

/** The declarations of all loaded modules, which a test compares with the descriptors of proto/. */
export const declaredTags: { readonly message: string; readonly tags: Tags }[] = [];

/** Declares fields of a message, or fields that several messages have in common. A name is in camel case or kebab case. */
export function tagsOf<Fields extends Tags>(messages: string | readonly string[], tags: Fields): Fields {
  for (const message of [messages].flat()) declaredTags.push({ message, tags });
  return tags;
}

const varintType = 0;
const delimitedType = 2;

/** Up to this length, a loop takes less time than a call of native code. */
const shortReadBytes = 64;
/** Up to this length, comparing bytes takes less time than decoding them. */
const comparedBytes = 128;
const noItems: readonly never[] = [];

function isShortAscii(source: Uint8Array, start: number, end: number): boolean {
  if (end - start > shortReadBytes) return false;
  let bits = 0;
  for (let index = start; index < end; index += 1) bits |= source[index] ?? 0;
  return bits < 0x80;
}

/**
 * Reads the fields of a message in the order in which encoders write them. A missing field has its default value. A malformed field
 * rejects the message, and all later fields are then missing. The caller therefore checks only once, with `complete`, and leaves a
 * message that it cannot read to generated code.
 */
export class Reader {
  readonly source: Buffer;
  #position = 0;
  /** The end of the innermost message that is being read. */
  #end: number;
  /** The first binary string. A transaction usually names one key several times. */
  #first: string | undefined;

  /** @param isAbridged cuts each binary string after its first byte, for a caller that checks only the structure */
  constructor(
    source: Uint8Array,
    private readonly isAbridged = false,
  ) {
    this.source = bufferOf(source);
    this.#end = source.length;
  }

  /** The number of bytes read. */
  get position(): number {
    return this.#position;
  }

  get isRejected(): boolean {
    return this.#position > this.source.length;
  }

  /** Rejects the message, and returns a placeholder for the value that could not be read. */
  reject<const Value>(placeholder: Value): Value {
    this.#position = this.source.length + 1;
    return placeholder;
  }

  /** Returns `value` if the whole message was read and not rejected. */
  complete<Value>(value: Value): Value | undefined {
    return this.#position === this.source.length ? value : undefined;
  }

  /** 0 at the end of a message. */
  get nextTag(): number {
    return this.#position < this.#end ? (this.source[this.#position] ?? 0) >> 3 : 0;
  }

  /** Skips these encoded fields, and returns true, if they come next. */
  skipFields(fields: Uint8Array): boolean {
    const { source, position } = this;
    if (position + fields.length > this.#end) return false;
    for (let index = 0; index < fields.length; index += 1)
      if (source[position + index] !== fields[index]) return false;
    this.#position += fields.length;
    return true;
  }

  isNext(tag: number): boolean {
    return this.#position < this.#end && (this.source[this.#position] ?? 0) >> 3 === tag;
  }

  /** Reads a whole number from 0 to 2^53 − 1. */
  number(tag: number): number {
    return this.isNext(tag) ? this.varint(varintType) : 0;
  }

  /** Reads a signed number of 64 bits, and returns it in decimal. Returns undefined if the field is missing. */
  decimal(tag: number): string | undefined {
    if (!this.isNext(tag)) return undefined;
    if (this.source[this.#position] !== ((tag << 3) | varintType) || tag > 15) return this.reject('0');
    let value = 0n;
    for (let position = this.#position + 1, shift = 0n; position < this.#end && shift < 64n; shift += 7n) {
      const byte = this.source[position++] ?? 0;
      value |= BigInt(byte & 127) << shift;
      if (byte >= 128) continue;
      this.#position = position;
      return String(BigInt.asIntN(64, value));
    }
    return this.reject('0');
  }

  /** Skips a field with bytes, text or a message. Its content is in `source`, from the returned offset to `position`. */
  skip(tag: number): number {
    if (!this.isNext(tag)) return this.#position;
    const end = this.enter();
    const start = this.#position;
    this.#position = end;
    return start;
  }

  /** Like `skip`, but rejects the message unless the field has 1 to `limitBytes` bytes of valid UTF-8. */
  skipText(tag: number, limitBytes: number): number {
    const start = this.skip(tag);
    const { source, position: end } = this;
    if (end === start || end - start > limitBytes) return this.reject(end);
    return isShortAscii(source, start, end) || isUtf8(source.subarray(start, end)) ? start : this.reject(end);
  }

  /** Reads bytes without copying them. */
  bytes(tag: number): Buffer {
    return this.source.subarray(this.skip(tag), this.#position);
  }

  /** Like `bytes`, but returns undefined if the field is missing, or if the reader abridges. */
  optionalBytes(tag: number): Buffer | undefined {
    if (!this.isNext(tag)) return undefined;
    const start = this.skip(tag);
    return this.isAbridged ? undefined : this.source.subarray(start, this.#position);
  }

  /** Reads text, and replaces bytes that are not valid UTF-8. */
  text(tag: number): string {
    return this.source.toString('utf8', this.skip(tag), this.#position);
  }

  /** Reads bytes as a string with one code unit for each byte. Returns undefined if the field is missing. */
  binaryString(tag: number): string | undefined {
    if (!this.isNext(tag)) return undefined;
    const start = this.skip(tag);
    const end = this.#position;
    if (this.isAbridged && end > start) return String.fromCharCode(this.source[start] ?? 0);
    if (this.repeatsFirst(start, end)) return this.#first;
    const text = readBinaryString(this.source, start, end);
    this.#first ??= text;
    return text;
  }

  /** Reads a nested message, which must be present. `read` must consume all of it. */
  message<Value>(tag: number, read: (reader: Reader) => Value): Value {
    const outerEnd = this.#end;
    this.#end = this.isNext(tag) ? this.enter() : this.reject(0);
    const value = read(this);
    if (this.#position !== this.#end) this.reject(undefined);
    this.#end = outerEnd;
    return value;
  }

  /** Reads a repeated field of messages. */
  list<Item>(tag: number, read: (reader: Reader) => Item): readonly Item[] {
    if (!this.isNext(tag)) return noItems;
    // The first push to an empty array would reserve room for 17 items.
    const items = [this.message(tag, read)];
    while (this.isNext(tag)) items.push(this.message(tag, read));
    return items;
  }

  /** Continues with the fields of a nested message, and returns true, if that message comes next and is the last field. */
  enterLast(tag: number): boolean {
    return this.isNext(tag) && (this.enter() === this.#end || this.reject(false));
  }

  /** Moves to the content of the next field, and returns its end. */
  private enter(): number {
    const length = this.varint(delimitedType);
    if (length <= this.#end - this.#position) return this.#position + length;
    this.reject(undefined);
    return this.#position;
  }

  /** Reads the tag of the next field and the number after it. */
  private varint(wireType: number): number {
    const { source } = this;
    let position = this.#position;
    const first = source[position++] ?? 0;
    if ((first & 7) !== wireType || (first >= 128 && source[position++] !== 1)) return this.reject(0);
    let value = source[position] ?? 0;
    // Most numbers have one byte, and the loop computes with floating-point numbers.
    if (value < 128 && position < this.#end) {
      this.#position = position + 1;
      return value;
    }
    value = 0;
    for (let factor = 1; factor <= 2 ** 49 && position < this.#end; factor *= 128) {
      const byte = source[position++] ?? 0;
      value += (byte & 127) * factor;
      if (byte >= 128) continue;
      this.#position = position;
      return value <= Number.MAX_SAFE_INTEGER ? value : this.reject(0);
    }
    return this.reject(0);
  }

  private repeatsFirst(start: number, end: number): boolean {
    const first = this.#first;
    if (first?.length !== end - start || first.length > comparedBytes) return false;
    for (let index = 0; index < first.length; index += 1)
      if (first.charCodeAt(index) !== this.source[start + index]) return false;
    return true;
  }
}

/** Writes the fields of a message. It is called twice, to measure and to write, and must write the same fields both times. */
type Write<A, B, C> = (writer: Writer, first: A, second: B, third: C) => unknown;

interface LazyBytes {
  readonly value: string;
  /** Writes the same bytes without making a string of them. */
  copyValue?(target: Buffer, offset: number): void;
}

/** A writer that has recorded more lengths is not reused, so that one long message does not hold memory forever. */
const reusedLengths = 16 * 1024;

/** The writer for the next message. It is taken while in use, so that a nested or failed encoding cannot disturb another one. */
let idleWriter: Writer | undefined;

function takeWriter(): Writer {
  const writer = idleWriter ?? new Writer();
  idleWriter = undefined;
  return writer;
}

export function varintBytes(value: number): number {
  if (value < 2 ** 14) return value < 2 ** 7 ? 1 : 2;
  if (value < 2 ** 28) return value < 2 ** 21 ? 3 : 4;
  let bytes = 5;
  for (let limit = 2 ** 35; value >= limit; limit *= 128) bytes += 1;
  return bytes;
}

/** Returns the offset after the number. */
export function writeVarint(target: Buffer, value: number, offset: number): number {
  let end = offset;
  // Bit operators see only the low 32 bits.
  let low = value | 0;
  if (value >= 2 ** 31) {
    for (; end < offset + 4; low >>= 7) target[end++] = (low & 127) | 128;
    low = Math.floor(value / 2 ** 28) | 0;
  }
  for (; low >= 128; low >>= 7) target[end++] = (low & 127) | 128;
  target[end] = low;
  return end + 1;
}

/** Writes fields in the order of the calls. Like generated code, it omits the number 0 and empty strings. */
export class Writer {
  /** Undefined while the message is being measured. */
  #target: Buffer | undefined;
  #position = 0;
  /** The lengths of texts and nested messages, in the order in which they begin. */
  readonly #lengths: number[] = [];
  #lengthCount = 0;
  /** The indexes in `#lengths` of the messages that have begun and not ended. */
  readonly #open: number[] = [];
  #depth = 0;

  /**
   * Returns a function that encodes a message into a buffer of its exact size. It has up to three parameters, because passing on a
   * rest parameter takes as long as writing a short message.
   * @param isKept gives each message its own memory. A short one would otherwise keep a pool of 64 KiB that it shares with garbage
   */
  static encoder<A = void, B = void, C = void>(
    write: Write<A, B, C>,
    { isKept = false } = {},
  ): (first: A, second: B, third: C) => Buffer {
    return (first, second, third) => {
      const writer = takeWriter();
      write(writer, first, second, third);
      const target = isKept ? Buffer.allocUnsafeSlow(writer.#position) : Buffer.allocUnsafe(writer.#position);
      writer.restart(target);
      write(writer, first, second, third);
      // A gap would expose the former content of the memory.
      if (Writer.release(writer) !== target.length) throw new Error('a message changed while it was encoded');
      return target;
    };
  }

  /** Returns a function that encodes a message at an offset of a buffer, which must have room for it. */
  static inPlaceEncoder<A>(
    write: Write<A, void, void>,
  ): (message: A, target: Buffer, offset: number) => void {
    return (message, target, offset) => {
      const writer = takeWriter();
      write(writer, message);
      writer.restart(target);
      writer.#position = offset;
      write(writer, message);
      Writer.release(writer);
    };
  }

  /** Returns a function that computes the encoded size of a message. */
  static sizer<A, B = void, C = void>(write: Write<A, B, C>): (first: A, second: B, third: C) => number {
    return (first, second, third) => {
      const writer = takeWriter();
      write(writer, first, second, third);
      return Writer.release(writer);
    };
  }

  /** The number of bytes written. It is exact outside of nested messages. */
  get position(): number {
    return this.#position;
  }

  /** Writes a whole number from 0 to 2^53 − 1. */
  number(tag: number, value: number): this {
    return value === 0 ? this : this.varint(tag, varintType, value);
  }

  /** Writes a signed number of 64 bits, even 0, unless it is undefined. A string holds a number in decimal. */
  optionalNumber(tag: number, value: number | bigint | string | undefined): this {
    if (value === undefined) return this;
    const number = Number(value);
    if (number >= 0 && number <= Number.MAX_SAFE_INTEGER) return this.varint(tag, varintType, number);
    const bytes = [(tag << 3) | varintType, ...(tag > 15 ? [1] : [])];
    let rest = BigInt.asUintN(64, BigInt(value));
    for (; rest >= 128n; rest >>= 7n) bytes.push(Number(rest & 127n) | 128);
    bytes.push(Number(rest));
    return this.fields(Buffer.from(bytes));
  }

  /** Writes bytes or an encoded message, even if empty. */
  bytes(tag: number, bytes: Uint8Array): this {
    return this.varint(tag, delimitedType, bytes.length).fields(bytes);
  }

  /** Writes the tag and the length of a nested message whose fields are encoded separately. */
  prefix(tag: number, length: number): this {
    return this.varint(tag, delimitedType, length);
  }

  /** Copies fields that are already encoded. */
  fields(bytes: Uint8Array): this {
    this.#target?.set(bytes, this.#position);
    this.#position += bytes.length;
    return this;
  }

  /** Writes text as UTF-8. */
  text(tag: number, text: string): this {
    if (text === '') return this;
    const index = this.#lengthCount++;
    if (this.#target === undefined) this.#lengths[index] = Buffer.byteLength(text);
    return this.string(tag, text, this.#lengths[index] ?? 0);
  }

  /** Writes a string with one code unit for each byte. */
  binaryString(tag: number, text: string): this {
    return text === '' ? this : this.string(tag, text, text.length);
  }

  /** Like `binaryString`, but does not read the value to measure the message. */
  lazyBinaryString(tag: number, source: LazyBytes, length: number): this {
    if (length === 0) return this;
    const target = this.#target;
    const start = this.varint(tag, delimitedType, length).#position;
    this.#position += length;
    if (target === undefined) return this;
    if (source.copyValue === undefined) writeBinaryString(target, source.value, start);
    else source.copyValue(target, start);
    return this;
  }

  /** Like `binaryString`, but writes an empty string and omits undefined. */
  optionalBinaryString(tag: number, text: string | undefined): this {
    return text === undefined ? this : this.string(tag, text, text.length);
  }

  /** Begins a nested message, which contains the fields up to the matching `end`. */
  begin(tag: number): this {
    const index = this.#lengthCount++;
    if (this.#target !== undefined) return this.varint(tag, delimitedType, this.#lengths[index] ?? 0);
    // A tag above 15 has a second byte.
    this.#position += tag >> 4;
    this.#lengths[index] = this.#position;
    this.#open[this.#depth++] = index;
    return this;
  }

  end(): this {
    if (this.#target !== undefined) return this;
    const index = this.#open[--this.#depth] ?? 0;
    const length = this.#position - (this.#lengths[index] ?? 0);
    this.#lengths[index] = length;
    // Only now is the size of the tag and the length known.
    this.#position += 1 + varintBytes(length);
    return this;
  }

  private string(tag: number, text: string, length: number): this {
    const target = this.#target;
    const start = this.varint(tag, delimitedType, length).#position;
    this.#position += length;
    if (target === undefined) return this;
    // UTF-8 and Latin-1 are equal for ASCII, and Latin-1 is copied faster.
    if (length !== text.length) target.write(text, start, 'utf8');
    else writeBinaryString(target, text, start);
    return this;
  }

  /** Writes the tag of a field and the number after it. */
  private varint(tag: number, wireType: number, value: number): this {
    const target = this.#target;
    if (target === undefined) this.#position += 1 + (tag >> 4) + varintBytes(value);
    else {
      target[this.#position] = (tag << 3) | wireType;
      if (tag > 15) target[++this.#position] = 1;
      this.#position = writeVarint(target, value, this.#position + 1);
    }
    return this;
  }

  private restart(target: Buffer | undefined): void {
    this.#target = target;
    this.#position = 0;
    this.#lengthCount = 0;
  }

  /** Makes a writer available for the next message, and returns the size of its last one. */
  private static release(writer: Writer): number {
    const size = writer.#position;
    if (writer.#lengthCount <= reusedLengths) idleWriter = writer;
    writer.restart(undefined);
    return size;
  }
}
