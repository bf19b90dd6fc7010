import { expect } from 'chai';
import { pagePortOffset, peerPortOffset } from '../../../../src/server/addresses.js';
import { freePorts } from '../../../support/free-ports.js';

describe('free ports', () => {
  it('are returned once, also while nothing listens on them', async () => {
    const all: number[] = [];
    for (let call = 0; call < 100; call += 1) {
      const ports = await freePorts(9);
      all.push(...ports, ...ports.map((port) => port + peerPortOffset), ports[0]! + pagePortOffset);
    }
    expect(new Set(all).size).to.equal(all.length);
  });

  it('last for more calls than there are blocks', async () => {
    for (let call = 0; call < 1100; call += 1) expect(await freePorts(1)).to.have.length(1);
  });
});
