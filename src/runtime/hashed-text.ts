import { emptyHash, Hasher, type Hash64 } from './hash.js';

/**
 * A text with its length and hash state, so that the cost of an append depends only on the suffix. `first` and `second`
 * are the state of a `Hasher` before `finish`.
 */
export interface HashedText extends Hash64 {
  readonly text: string;
  /** Length in UTF-8. */
  readonly bytes: number;
}

export const emptyText: HashedText = { text: '', bytes: 0, ...emptyHash };

export function appendText(
  before: HashedText,
  suffix: string,
  suffixBytes = Buffer.byteLength(suffix, 'utf8'),
): HashedText {
  const { first, second } = new Hasher(before).text(suffix);
  return { text: before.text + suffix, bytes: before.bytes + suffixBytes, first, second };
}

export const hashText = (text: string): HashedText => (text === '' ? emptyText : appendText(emptyText, text));

/** End of the longest slice from `start` with at most `limitBytes` UTF-8 bytes and only complete code points. */
export function sliceEnd(text: string, start: number, limitBytes: number): number {
  let end = start;
  for (let bytes = 0; end < text.length;) {
    const codePoint = text.codePointAt(end) ?? 0;
    bytes += codePoint < 0x80 ? 1 : codePoint < 0x800 ? 2 : codePoint < 0x10000 ? 3 : 4;
    if (bytes > limitBytes) break;
    end += codePoint < 0x10000 ? 1 : 2;
  }
  return end;
}
