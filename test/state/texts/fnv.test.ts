import { expect } from 'chai';
import * as fc from 'fast-check';
import { chainHash } from '../../../src/state/texts/fnv.js';
import { chainedHash, fnv1a } from '../../support/reference-fnv.js';

/** Published test vectors of 32-bit FNV-1a. */
const known: readonly (readonly [text: string, hash: number])[] = [
  ['', 2166136261],
  ['a', 3826002220],
  ['foobar', 3214735720],
];

const texts = fc.string({ unit: 'grapheme' });

describe('chainHash', () => {
  it('is 32-bit FNV-1a, unsigned, in decimal', () => {
    for (const [text, hash] of known) {
      expect(chainHash('', text)).to.equal(String(hash));
      expect(chainHash(text, '')).to.equal(String(hash));
      expect(fnv1a(text), 'the reference').to.equal(BigInt(hash));
    }
  });

  it('covers the bytes of the previous value and then those of the new one', async () => {
    expect(chainHash('foo', 'bar')).to.equal(chainHash('', 'foobar'));
    await fc.assert(
      fc.property(texts, texts, (previous, next) => {
        expect(chainHash(previous, next)).to.equal(chainedHash(previous, next));
      }),
    );
  });
});
