import { expect } from 'chai';
import { fuzz } from './fuzzer.js';

describe('the gRPC server', () => {
  it('survives random frames', async () => {
    for (let seed = 1; seed <= 10; seed += 1) {
      const { sent, received } = await fuzz(seed, 5, 1000);
      expect(sent, `seed ${seed}`).to.be.greaterThan(500);
      expect(received, `seed ${seed}`).to.be.greaterThan(100);
    }
  });
});
