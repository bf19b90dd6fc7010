import { expect } from 'chai';
import { SilenceDetector, silenceCheckMs } from '../../src/rpc/connect.js';
import { Patience } from '../../src/runtime/patience.js';

describe('a silent connection', () => {
  let traffic: { bytesRead: number; bytesWritten: number };
  let nowMs: number;
  let detector: SilenceDetector;

  function connect(opening = { connectMs: 0, followsSilence: false }): void {
    nowMs = 0;
    traffic = { bytesRead: 0, bytesWritten: 0 };
    const clock = { now: () => nowMs };
    detector = new SilenceDetector(new Patience(clock), clock, opening);
  }

  beforeEach(() => connect());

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

  it('gets nearly 2 s for its first response if the connection before it had none', () => {
    connect({ connectMs: 0, followsSilence: true });
    expect(ping(Infinity)).to.equal(1920);
  });

  it('ends after 0.8 s once a fast server responds again', () => {
    connect({ connectMs: 0, followsSilence: true });
    expect([1, Infinity].map(ping)).to.deep.equal([undefined, 800]);
  });

  it('waits for a distant server, also after a long time without requests', () => {
    connect({ connectMs: 900, followsSilence: false });
    expect(ping(900)).to.equal(undefined);
    while (nowMs < 60_000) check();
    expect(ping(900)).to.equal(undefined);
  });

  it('ends after 0.8 s if only the time to connect was long', () => {
    connect({ connectMs: 900, followsSilence: false });
    expect([1, Infinity].map(ping)).to.deep.equal([undefined, 800]);
  });
});
