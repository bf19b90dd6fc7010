import { expect } from 'chai';
import { Uploads } from '../../src/grpc-server/uploads.js';

describe('Uploads', () => {
  it('continues after a request that stalls, and restores the window when none waits', () => {
    const uploads = new Uploads(() => undefined);
    let isWidened = false;
    uploads.add({ widen: () => undefined }, 2 ** 22);
    uploads.add({ widen: () => (isWidened = true) }, 2 ** 20);
    expect([uploads.isNarrow, isWidened]).to.deep.equal([true, false]);
    uploads.check();
    expect([uploads.isNarrow, isWidened]).to.deep.equal([true, true]);
    uploads.check();
    expect(uploads.isNarrow).to.equal(false);
  });
});
