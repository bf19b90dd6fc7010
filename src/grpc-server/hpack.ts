import { ConnectionError, errorCode } from './frames.js';
import { decodeHuffman } from './hpack-huffman.js';
import { staticTable } from './hpack-static-table.js';

export interface HeaderField {
  readonly name: string;
  readonly value: string;
}

/** The size that RFC 7541 counts for a field, in tables and in header lists. */
const sizeOf = ({ name, value }: HeaderField): number => name.length + value.length + 32;

const staticFields: readonly HeaderField[] = staticTable.map(([name, value]) => ({ name, value }));

/** The size of the dynamic table, unless SETTINGS change it. */
export const maxTableBytes = 4096;

/** At the start of a block, sets the size of the dynamic table to 0. */
export const emptyTableUpdate = Buffer.from([0x20]);

const noBytes = Buffer.alloc(0);

const invalid = (problem: string): ConnectionError =>
  new ConnectionError(errorCode.compressionError, `invalid header block: ${problem}`);

/** Decodes header blocks (RFC 7541). All blocks of a connection must be decoded in order. */
export class HeaderDecoder {
  /** Changes whenever the dynamic table changes. */
  tableVersion = 0;
  /** The newest entry is the last one. */
  private readonly dynamicFields: HeaderField[] = [];
  private dynamicBytes = 0;
  private capacityBytes = maxTableBytes;
  private block: Buffer = noBytes;
  private offset = 0;
  private end = 0;

  /**
   * Decodes a block. Returns undefined if the fields have more than `limitBytes`. Their table entries are kept also then.
   * @throws ConnectionError
   */
  decode(block: Buffer, start: number, end: number, limitBytes: number): readonly HeaderField[] | undefined {
    this.block = block;
    this.offset = start;
    this.end = end;
    const fields: HeaderField[] = [];
    let bytes = 0;
    while (this.offset < end) {
      const first = block[this.offset] ?? 0;
      if ((first & 0xe0) === 0x20) {
        if (bytes > 0) throw invalid('a table size update after a field');
        this.resizeTable(this.readInteger(5));
        continue;
      }
      const field = first >= 0x80 ? this.fieldAt(this.readInteger(7)) : this.readLiteral(first);
      bytes += sizeOf(field);
      // One byte can stand for an entry of 4 KiB, so the fields of an oversized block are not collected.
      if (bytes <= limitBytes) fields.push(field);
    }
    this.block = noBytes;
    return bytes <= limitBytes ? fields : undefined;
  }

  private readLiteral(first: number): HeaderField {
    const isIndexed = (first & 0xc0) === 0x40;
    const index = this.readInteger(isIndexed ? 6 : 4);
    const name = index === 0 ? this.readString() : this.fieldAt(index).name;
    const field = { name, value: this.readString() };
    if (isIndexed) this.insert(field);
    return field;
  }

  private fieldAt(index: number): HeaderField {
    const field =
      index <= staticFields.length
        ? staticFields[index - 1]
        : this.dynamicFields[this.dynamicFields.length + staticFields.length - index];
    if (field === undefined) throw invalid(`no field has the index ${index}`);
    return field;
  }

  private insert(field: HeaderField): void {
    this.dynamicFields.push(field);
    this.dynamicBytes += sizeOf(field);
    this.tableVersion += 1;
    this.evict();
  }

  private resizeTable(bytes: number): void {
    if (bytes > maxTableBytes) throw invalid('the table size exceeds the limit');
    this.capacityBytes = bytes;
    this.tableVersion += 1;
    this.evict();
  }

  private evict(): void {
    while (this.dynamicBytes > this.capacityBytes) {
      const oldest = this.dynamicFields.shift();
      if (oldest !== undefined) this.dynamicBytes -= sizeOf(oldest);
    }
  }

  private readByte(): number {
    const byte = this.offset < this.end ? this.block[this.offset] : undefined;
    if (byte === undefined) throw invalid('truncated field');
    this.offset += 1;
    return byte;
  }

  private readInteger(prefixBits: number): number {
    const max = (1 << prefixBits) - 1;
    let value = this.readByte() & max;
    if (value < max) return value;
    for (let shift = 0; shift <= 21; shift += 7) {
      const byte = this.readByte();
      value += (byte & 0x7f) << shift;
      if (byte < 0x80) return value;
    }
    throw invalid('an integer exceeds the limit');
  }

  private readString(): string {
    const isHuffman = (this.block[this.offset] ?? 0) >= 0x80;
    const length = this.readInteger(7);
    const start = this.offset;
    if (length > this.end - start) throw invalid('a string exceeds the block');
    this.offset += length;
    if (!isHuffman) return this.block.toString('latin1', start, this.offset);
    const text = decodeHuffman(this.block, start, this.offset);
    if (text === undefined) throw invalid('a string has an invalid Huffman code');
    return text;
  }
}

const integer = (prefixBits: number, value: number): number[] => {
  const max = (1 << prefixBits) - 1;
  if (value < max) return [value];
  const bytes = [max];
  let rest = value - max;
  for (; rest >= 0x80; rest = Math.floor(rest / 0x80)) bytes.push((rest % 0x80) | 0x80);
  return [...bytes, rest];
};

/** Encodes fields without Huffman codes and without the dynamic table, so that a block is valid at any time. */
export function encodeFields(fields: readonly HeaderField[]): Buffer {
  const parts = fields.flatMap(({ name, value }) => {
    const index = staticFields.findIndex((field) => field.name === name && field.value === value) + 1;
    if (index > 0) return [Buffer.from([0x80 | index])];
    return [
      Buffer.from([0, ...integer(7, name.length)]),
      Buffer.from(name, 'latin1'),
      Buffer.from(integer(7, value.length)),
      Buffer.from(value, 'latin1'),
    ];
  });
  return Buffer.concat(parts);
}
