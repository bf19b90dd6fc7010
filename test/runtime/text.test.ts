import { expect } from 'chai';
import * as fc from 'fast-check';
import { Readable } from 'node:stream';
import {
  decodeLineParts,
  decodeLines,
  decodeText,
  decodeUtf8,
  LongLineError,
} from '../../src/runtime/text.js';
import { rejection } from '../support/rejection.js';
import { savedForms } from '../support/saved-text.js';

describe('decoded text', () => {
  it('has the same lines wherever the chunks end', async () => {
    const lines = ['a é', '', '😀\u0a0d\u2028', 'z'];
    for (const [form, bytes] of savedForms(`${lines.join('\n')}\n`)) {
      for (let chunkBytes = 1; chunkBytes <= bytes.length; chunkBytes += 1) {
        const chunks = Array.from({ length: Math.ceil(bytes.length / chunkBytes) }, (_, index) =>
          bytes.subarray(index * chunkBytes, (index + 1) * chunkBytes),
        );
        const decoded: string[] = [];
        for await (const line of decodeLines(Readable.from(chunks), Infinity)) decoded.push(line);
        expect(decoded, `${form} in chunks of ${chunkBytes}`).to.deep.equal(lines);
      }
    }
  });

  it('divides a line only before a mark, and loses nothing', async () => {
    const text = 'é,😀,c\n,d,\ne,f\n';
    for (const [form, bytes] of savedForms(text)) {
      for (let chunkBytes = 1; chunkBytes <= bytes.length; chunkBytes += 1) {
        const chunks = Array.from({ length: Math.ceil(bytes.length / chunkBytes) }, (_, index) =>
          bytes.subarray(index * chunkBytes, (index + 1) * chunkBytes),
        );
        let joined = '';
        for await (const part of decodeLineParts(Readable.from(chunks), ',', Infinity))
          joined += part.text + (part.endsLine ? '\n' : '|');
        expect(joined.replaceAll('|,', ',').trimEnd(), `${form} in chunks of ${chunkBytes}`).to.equal(
          text.trimEnd(),
        );
      }
    }
  });

  it('applies the limit to each part of a line, also if a chunk ends within the mark', async () => {
    const partsOf = (text: string) =>
      Array.fromAsync(
        decodeLineParts(Readable.from(Array.from(Buffer.from(text), (byte) => Buffer.of(byte))), '<>', 8),
      );
    expect((await partsOf('abcd<>efgh<>ijkl')).map(({ text }) => text)).to.deep.equal([
      'abcd',
      '<>efgh',
      '<>ijkl',
    ]);
    await rejection(partsOf('abcdefghi'), LongLineError);
  });

  it('keeps a character whole at any place of a long text with other bytes', () => {
    for (let length = 65_530; length < 65_540; length += 1) {
      const bytes = Buffer.concat([Buffer.alloc(length, 0xff), Buffer.from('😀')]);
      expect(decodeUtf8(bytes).slice(length)).to.equal('😀');
    }
  });

  it('is not well formed after half a code unit of UTF-16', () => {
    expect(decodeText(Buffer.from('\ufeffab', 'utf16le').subarray(0, -1)).isWellFormed()).to.equal(false);
  });

  it('keeps every byte', async () => {
    const encode = (character: string): Buffer =>
      character.isWellFormed() ? Buffer.from(character) : Buffer.of(character.charCodeAt(0) & 0xff);
    await fc.assert(
      fc.property(fc.uint8Array({ min: 0x70, maxLength: 50 }), (bytes) =>
        Buffer.concat(Array.from(decodeUtf8(bytes), encode)).equals(bytes),
      ),
    );
  });
});
