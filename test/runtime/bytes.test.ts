import { expect } from 'chai';
import * as fc from 'fast-check';
import { beginningOf, copyOf, readBinaryString, writeBinaryString } from '../../src/runtime/bytes.js';

/** Returns the growth of the heap for each of 200 strings that stay in use. */
function retainedBytes(make: (index: number) => string): number {
  const usedBytes = (): number => {
    globalThis.gc?.();
    return process.memoryUsage().heapUsed;
  };
  const beforeBytes = usedBytes();
  const texts = Array.from({ length: 200 }, (_, index) => make(index));
  return (usedBytes() - beforeBytes) / texts.length;
}

describe('A copy of a string', () => {
  it('has the same code units, also those of a lone surrogate', async () => {
    const unit = fc.oneof(fc.integer({ min: 0, max: 0x100 }), fc.integer({ min: 0xd7ff, max: 0xffff }));
    const texts = fc.array(unit, { maxLength: 40 }).map((units) => String.fromCharCode(...units));
    await fc.assert(
      fc.property(texts, fc.nat(40), (text, length) => {
        expect(copyOf(text)).to.equal(text);
        expect(beginningOf(text, length)).to.equal(text.slice(0, length));
      }),
    );
  });

  for (const [character, characterBytes] of [
    ['ÿ', 1],
    ['€', 2],
  ] as const)
    it(`takes ${characterBytes} bytes for each ${character}, and does not retain the original`, () => {
      const length = 20_000;
      const bytes = retainedBytes((index) => beginningOf(`${index}`.padEnd(10 * length, character), length));
      expect(bytes).to.be.below(1.5 * characterBytes * length);
    });
});

describe('A binary string', () => {
  it('is written and read at any offset', async () => {
    await fc.assert(
      fc.property(fc.uint8Array({ maxLength: 100, size: 'max' }), fc.nat(9), (bytes, offset) => {
        const text = String.fromCharCode(...bytes);
        const target = Buffer.alloc(offset + bytes.length + 1);
        const end = writeBinaryString(target, text, offset);
        expect([...target]).to.deep.equal([...Buffer.alloc(offset), ...bytes, 0]);
        expect(readBinaryString(target, offset, end)).to.equal(text);
      }),
    );
  });

  it('reports the room that it needs if the target is too short, so that lmdb can try a larger one', () => {
    expect(writeBinaryString(Buffer.alloc(100), 'k'.repeat(200), 50)).to.equal(250);
  });
});
