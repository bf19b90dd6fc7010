import { expect } from 'chai';
import { SlowLink } from '../../src/rpc/slow-link.js';
import { FakeClock } from '../support/fake-clock.js';

/** When a timeout of 1 s expires, if the bytes of a connection arrive at this rate for 5 s. */
function expiryMs(
  sentBytes: number,
  readBytesPerMs: number,
  pingMs: number | undefined,
  distanceMs = 1,
): number {
  const clock = new FakeClock();
  const link = new SlowLink(
    () => ({
      traffic: { bytesWritten: sentBytes, bytesRead: readBytesPerMs * Math.min(clock.now(), 5000) },
      ping:
        pingMs === undefined
          ? undefined
          : (onResponse) => void clock.timer(clock.now() === 0 ? distanceMs : pingMs, onResponse),
    }),
    clock,
  );
  let expiredMs = Infinity;
  link.measure();
  link.timer(1000, () => (expiredMs = clock.now()));
  clock.advance(20_000);
  return expiredMs;
}

describe('a timeout on a SlowLink', () => {
  for (const [name, sentBytes, rate, pingMs] of [
    ['an upload is acknowledged', 1e6, 0.3, 60_000],
    ['a download delays the pings', 100, 250, 400],
    ['data arrives from a server that forbids pings', 100, 250, undefined],
  ] as const)
    it(`is extended while ${name}`, () => expect(expiryMs(sentBytes, rate, pingMs)).to.be.within(5700, 6500));

  for (const [name, sentBytes, rate, pingMs] of [
    ['a dead server', 1e6, 0, 60_000],
    ['a stuck server behind a proxy that responds to pings', 1e6, 0.1, 1],
    ['a stuck call beside much traffic on a fast link', 1e6, 10_000, 30],
    ['a stuck server that is far away', 100, 0.1, 400],
  ] as const)
    it(`is not extended for ${name}`, () => expect(expiryMs(sentBytes, rate, pingMs)).to.equal(1000));

  it('is not extended for a distant, stuck server beside a busy watch', () => {
    expect(expiryMs(20_000, 40, 260, 240)).to.equal(1000);
  });
});
