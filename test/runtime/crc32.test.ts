import { expect } from 'chai';
import { crc32 as plainCrc32 } from 'node:zlib';
import { crc32, loadCrc32 } from '../../src/runtime/crc32.js';

describe('crc32', () => {
  it('uses the library, and zlib where that has no binary', () => {
    expect(loadCrc32()).to.not.equal(plainCrc32);
    expect(loadCrc32(['@node-rs/crc32-none'])).to.equal(plainCrc32);
  });

  for (const Memory of [ArrayBuffer, SharedArrayBuffer])
    it(`has the results of zlib for parts of a ${Memory.name}, so that either reads the files of the other`, () => {
      const bytes = Buffer.from(new Memory(2 ** 20 + 64));
      for (let index = 0; index < bytes.length; index += 1)
        bytes[index] = Math.imul(index, 0x9e37_79b9) >>> 24;
      for (const length of [0, 511, 512, 513, 4097, 2 ** 20])
        for (const [offset, seed] of [0, 1, 2 ** 31, 2 ** 32 - 1].entries())
          for (const part of [
            bytes.subarray(offset, offset + length),
            new Uint8Array(bytes.buffer, offset, length),
          ])
            expect(crc32(part, seed), `${length} bytes with seed ${seed}`).to.equal(plainCrc32(part, seed));
    });
});
