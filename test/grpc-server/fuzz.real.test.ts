import { expect } from 'chai';
import { seed } from '../support/run-settings.js';
import { fuzz } from './fuzzer.js';

describe('the gRPC server', () => {
  it('survives random frames', async () => {
    const total = { sent: 0, received: 0 };
    for (let offset = 0; offset < 10; offset += 1) {
      const { sent, received } = await fuzz(seed + offset, 5, 1000);
      total.sent += sent;
      total.received += received;
    }
    // An early fatal frame can end all connections of one seed, so only the sum shows that the fuzzer does enough.
    expect(total.sent).to.be.greaterThan(5000);
    expect(total.received).to.be.greaterThan(1000);
  });
});
