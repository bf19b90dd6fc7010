import { isUtf8 } from 'node:buffer';
import { bufferOf, fromBinaryString, toBinaryString } from './bytes.js';

/** The problem of a decoded text that is not well formed. */
export const notUnicode = 'the text is not valid Unicode; save the file as UTF-8';

/** Text that was copied from a web page has these, and an editor shows them as spaces. */
export const noBreakSpace = 'replace the no-break space (U+00A0) with a space';

/** `decodeUtf8` adds this to a byte that is not UTF-8. */
export const strayByteOffset = 0xdc00;

/**
 * Decodes UTF-8. Any other byte becomes an unpaired surrogate instead of U+FFFD, so that `isWellFormed` finds the part of a file that
 * contains it.
 */
export function decodeUtf8(bytes: Uint8Array): string {
  const buffer = bufferOf(bytes);
  if (isUtf8(buffer)) return buffer.toString();
  // A replacement holds all of its matches in memory, so it gets a part at a time. No part ends within a character.
  return toBinaryString(buffer).replaceAll(/.{1,65536}[\x80-\xbf]{0,3}/gs, (part) =>
    part.replaceAll(
      /[\xc2-\xdf][\x80-\xbf]|[\xe0-\xef][\x80-\xbf]{2}|[\xf0-\xf4][\x80-\xbf]{3}|[\x80-\xff]/g,
      decodeSequence,
    ),
  );
}

function decodeSequence(sequence: string): string {
  if (sequence.length === 1) return String.fromCharCode(strayByteOffset + sequence.charCodeAt(0));
  const units = fromBinaryString(sequence);
  if (isUtf8(units)) return units.toString();
  return String.fromCharCode(...Array.from(units, (byte) => strayByteOffset + byte));
}

/** A line exceeds the limit of its reader, who has got all earlier lines. */
export class LongLineError extends RangeError {
  constructor(limitBytes: number) {
    super(`the line exceeds ${limitBytes / 2 ** 20} MiB`);
    this.name = 'LongLineError';
  }
}

/** Keeps the list of the lines of one step short. */
function* slicesOf(bytes: Uint8Array): Generator<Uint8Array> {
  const sliceBytes = 64 * 1024;
  for (let start = 0; start < bytes.length; start += sliceBytes)
    yield bytes.subarray(start, start + sliceBytes);
}

const markLimit = 16;

type Encoding = 'utf-8' | 'utf-16le' | 'utf-16be';

/** Without a byte order mark, UTF-16 shows in the zero byte of the ASCII character that begins each of our formats. */
function encodingOf([first, second]: Buffer): Encoding {
  if ((first === 0xff && second === 0xfe) || second === 0) return 'utf-16le';
  return (first === 0xfe && second === 0xff) || first === 0 ? 'utf-16be' : 'utf-8';
}

/** Splits UTF-8 or UTF-16 into lines that end with LF, CRLF or CR. Bytes that are not text become unpaired surrogates. */
class LineDecoder {
  #encoding: Encoding | undefined;
  /** The first byte, or half a code unit of UTF-16. */
  #heldBytes = Buffer.alloc(0);
  /** The unfinished line. UTF-8 stays a binary string until the line is complete. */
  #line = '';
  /** The end of the unfinished line that the last chunk has brought, with the start of a mark that it may complete. */
  #added = '';
  #isAfterCarriageReturn = false;

  /** @param limitBytes of a line. A code unit of UTF-16 counts as a byte. */
  constructor(private readonly limitBytes = Infinity) {}

  /** Returns the lines that a chunk completes. @throws LongLineError */
  push(chunk: Uint8Array): string[] {
    const bytes = Buffer.concat([this.#heldBytes, chunk]);
    if (bytes.length >= 2) this.#encoding ??= encodingOf(bytes);
    const isWide = this.#encoding !== 'utf-8';
    const whole = bytes.subarray(0, isWide ? bytes.length - (bytes.length % 2) : bytes.length);
    this.#heldBytes = bytes.subarray(whole.length);
    if (whole.length === 0) return [];
    if (this.#encoding === 'utf-16be') whole.swap16();
    const text = whole.toString(isWide ? 'utf16le' : 'latin1');
    const rest = this.#isAfterCarriageReturn && text.startsWith('\n') ? text.slice(1) : text;
    this.#isAfterCarriageReturn = text.endsWith('\r');
    const [first = '', ...others] = rest.split(/\r\n?|\n/);
    if (this.#line.length + first.length > this.limitBytes) throw new LongLineError(this.limitBytes);
    const lines = [this.#line + first, ...others];
    this.#line = lines.pop() ?? '';
    this.#added = others.at(-1) ?? this.#added.slice(-markLimit) + first;
    return lines.map((line) => this.#decode(line));
  }

  /** Removes and returns the unfinished line up to a mark of at most `markLimit` characters of ASCII, if the last chunk has one. */
  takeBefore(mark: string): string | undefined {
    const position = this.#added.lastIndexOf(mark);
    if (position < 0) return undefined;
    const rest = this.#added.slice(position);
    const taken = this.#line.slice(0, -rest.length);
    this.#line = rest;
    this.#added = '';
    return this.#decode(taken);
  }

  /** Returns the text after the last line ending. An input of one byte is returned as it is, even a line ending. */
  end(): string {
    if (this.#encoding === undefined) return decodeUtf8(this.#heldBytes);
    return this.#decode(this.#line) + (this.#heldBytes.length === 0 ? '' : '\ud800');
  }

  #decode(line: string): string {
    const isDecoded = this.#encoding !== 'utf-8' || !/[\x80-\xff]/.test(line);
    const text = isDecoded ? line : decodeUtf8(fromBinaryString(line));
    // Concatenated files have byte order marks after their first line too.
    return text.startsWith('\ufeff') ? text.slice(1) : text;
  }
}

/** Returns the text of a file with LF as its line ending. The caller checks the parts that it uses with `isWellFormed`. */
export function decodeText(bytes: Uint8Array): string {
  const decoder = new LineDecoder();
  const parts = Array.from(slicesOf(bytes), (slice) => [...decoder.push(slice), ''].join('\n'));
  return parts.join('') + decoder.end();
}

/** As `decodeText`, for a stream. Yields each line as soon as it is complete. @throws LongLineError */
export async function* decodeLines(
  chunks: AsyncIterable<Uint8Array>,
  limitBytes: number,
): AsyncGenerator<string> {
  const decoder = new LineDecoder(limitBytes);
  for await (const chunk of chunks) for (const slice of slicesOf(chunk)) yield* decoder.push(slice);
  const last = decoder.end();
  if (last !== '') yield last;
}

export interface LinePart {
  readonly text: string;
  readonly endsLine: boolean;
}

/** As `decodeLines`, but a long line is divided before some of its marks, and the limit applies to each part. @throws LongLineError */
export async function* decodeLineParts(
  chunks: AsyncIterable<Uint8Array>,
  mark: string,
  limitBytes: number,
): AsyncGenerator<LinePart> {
  const decoder = new LineDecoder(limitBytes);
  for await (const chunk of chunks) {
    for (const slice of slicesOf(chunk)) {
      for (const text of decoder.push(slice)) yield { text, endsLine: true };
      const text = decoder.takeBefore(mark);
      if (text !== undefined) yield { text, endsLine: false };
    }
  }
  yield { text: decoder.end().replace(/^[\r\n]$/, ''), endsLine: true };
}
