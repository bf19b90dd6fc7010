import { expect } from 'chai';
import { SilenceDetector, silenceCheckMs } from '../../src/rpc/connect.js';
import { Patience } from '../../src/runtime/patience.js';

describe('a silent connection', () => {
  let traffic: { bytesRead: number; bytesWritten: number };
  let nowMs: number;
  let detector: SilenceDetector;

  beforeEach(() => {
    nowMs = 0;
    traffic = { bytesRead: 0, bytesWritten: 0 };
    const clock = { now: () => nowMs };
    detector = new SilenceDetector(new Patience(clock), clock);
  });

  const check = (): boolean => {
    nowMs += silenceCheckMs;
    return detector.check(traffic);
  };
  /** Sends a ping whose response takes `delayMs`. Returns when the connection ends, or undefined if it does not. */
  const ping = (delayMs: number): number | undefined => {
    const sentMs = nowMs;
    traffic.bytesWritten += 1;
    while (nowMs + silenceCheckMs < sentMs + delayMs) if (check()) return nowMs - sentMs;
    traffic.bytesRead += 1;
    expect(check()).to.equal(false);
    return undefined;
  };

  it('ends after 0.8 s on a calm machine', () => {
    expect([1, 200, 1, Infinity].map(ping)).to.deep.equal([undefined, undefined, undefined, 800]);
  });

  it('ends after nearly 2 s if responses were late', () => {
    expect([700, 1500, Infinity].map(ping)).to.deep.equal([undefined, undefined, 1920]);
  });

  it('ends after nearly 2 s if this process has stalled', () => {
    nowMs += 500;
    expect([1, 1500, Infinity].map(ping)).to.deep.equal([undefined, undefined, 1920]);
  });

  it('ends after 0.8 s again once the delays are over', () => {
    ping(700);
    while (nowMs < 30_000) ping(1);
    expect(ping(Infinity)).to.equal(800);
  });
});
