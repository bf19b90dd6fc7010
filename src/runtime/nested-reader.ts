import { bufferOf } from './bytes.js';
import { FieldReader } from './protobuf.js';

/** Up to this length, comparing bytes is faster than decoding them. */
const comparedBytes = 128;
const noItems: readonly never[] = [];

/** Reads messages within messages. No field is read beyond the end of its own message. */
export class NestedReader extends FieldReader {
  readonly #source: Buffer;
  /** The first string. A transaction usually names one key several times. */
  #first: string | undefined;

  /** @param isAbridged cuts each string after its first byte, for a caller that checks only the structure */
  constructor(
    source: Uint8Array,
    private readonly isAbridged = false,
  ) {
    super(source);
    this.#source = bufferOf(source);
  }

  /** Reads bytes as a string with one code unit for each. Returns undefined as `enter` does. */
  binaryString(tag: number): string | undefined {
    const end = this.enter(tag);
    if (end === undefined) return undefined;
    const start = this.position;
    this.skipTo(end);
    if (this.isAbridged && end > start) return String.fromCharCode(this.#source[start] ?? 0);
    if (this.#repeatsFirst(start, end)) return this.#first;
    const text = this.#source.toString('latin1', start, end);
    this.#first ??= text;
    return text;
  }

  /** Reads a message with `read`. Returns undefined unless it ends where the field ends. */
  message<Value>(tag: number, read: (reader: this) => Value | undefined): Value | undefined {
    const end = this.enter(tag);
    if (end === undefined) return undefined;
    const outerEnd = this.end;
    this.end = end;
    const value = read(this);
    this.end = outerEnd;
    return this.position === end ? value : undefined;
  }

  /** Returns undefined if one of the messages cannot be read. */
  list<Item>(tag: number, read: (reader: this) => Item | undefined): readonly Item[] | undefined {
    let items: Item[] | undefined;
    while (this.isNext(tag)) {
      const item = this.message(tag, read);
      if (item === undefined) return undefined;
      // The first push to an empty array reserves room for 17 items.
      if (items === undefined) items = [item];
      else items.push(item);
    }
    return items ?? noItems;
  }

  #repeatsFirst(start: number, end: number): boolean {
    const first = this.#first;
    if (first?.length !== end - start || first.length > comparedBytes) return false;
    for (let index = 0; index < first.length; index += 1)
      if (first.charCodeAt(index) !== this.#source[start + index]) return false;
    return true;
  }
}
