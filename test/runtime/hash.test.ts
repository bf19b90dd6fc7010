import { expect } from 'chai';
import { Hasher } from '../../src/runtime/hash.js';

describe('the hash of bytes', () => {
  for (const length of [3, 47, 48, 55, 512, 16_384, 16_391, 100_003]) {
    it(`is that of their words, for ${length} bytes`, () => {
      const source = Buffer.from(Array.from({ length: length + 5 }, (_, index) => (index * index) % 251));
      const bytes = source.subarray(5);
      const [little, big] = [new Hasher(), new Hasher()];
      for (let at = 0; at + 4 <= length; at += 4) {
        little.low32(bytes.readInt32LE(at));
        big.low32(bytes.readInt32BE(at));
      }
      for (const byte of bytes.subarray(length - (length % 4))) big.low32(byte);
      expect(new Hasher().groups(source.toString('latin1', 1), 4)).to.deep.equal(little);
      expect(new Hasher().groupsOf(source, 5, source.length)).to.deep.equal(little);
      expect(new Hasher().bytes(source, 5)).to.deep.equal(big.number(length));
    });
  }
});
