import { expect } from 'chai';
import { Rounds } from '../../../src/engines/omnipaxos/judge/rounds.js';
import { replicaId } from '../../../src/replicated-log/ids.js';
import { Patience } from '../../../src/runtime/patience.js';

const electionTimeoutMs = 100;
const peer = replicaId(2);

describe('the length of a heartbeat round', () => {
  let nowMs: number;
  let patience: Patience;
  let length: Rounds;

  beforeEach(() => {
    nowMs = 0;
    const clock = { now: () => nowMs };
    patience = new Patience(clock);
    length = new Rounds({ clock, patience, electionTimeoutMs, progressOf: () => undefined });
    length.onConnected(peer);
  });

  /** The number of timeouts until the round ends. */
  const roundOf = (): number => {
    for (let timeouts = 1; ; timeouts += 1) if (length.tick(false, false).hasEnded) return timeouts;
  };

  it('is one election timeout on a calm machine, with or without a heartbeat', () => {
    nowMs += 30;
    length.onHeartbeat(peer, 0);
    expect([roundOf(), roundOf()]).to.deep.equal([1, 1]);
  });

  it('grows with the delay of a heartbeat while the next one is missing', () => {
    nowMs += 120;
    length.onHeartbeat(peer, 0);
    expect([roundOf(), roundOf()]).to.deep.equal([1, 6]);
  });

  it('does not wait again for a silent peer until a late heartbeat arrives', () => {
    patience.observeDelay(60_000);
    expect([roundOf(), roundOf(), roundOf()]).to.deep.equal([20, 1, 1]);
    length.onHeartbeat(peer, 0);
    expect(roundOf()).to.equal(20);
  });

  it('does not count the wait for one peer as silence of another, which has responded', () => {
    patience.observeDelay(60_000);
    length.onConnected(replicaId(3));
    length.onHeartbeat(peer, 0);
    expect([roundOf(), roundOf(), roundOf()]).to.deep.equal([20, 20, 1]);
  });

  it('does not take the time before a connection for a delay', () => {
    nowMs += 90;
    length.onConnected(peer);
    length.onHeartbeat(peer, 0);
    expect(length.limitTimeouts).to.equal(1);
  });

  it('does not wait for a peer whose connection has closed', () => {
    patience.observeDelay(1000);
    expect(length.tick(false, false).hasEnded).to.equal(false);
    length.onDisconnected(peer);
    expect(length.tick(false, false).hasEnded).to.equal(true);
  });

  it('may end early', () => {
    patience.observeDelay(200);
    const ends = [false, true, false].map((mayEndEarly) => length.tick(mayEndEarly, false).hasEnded);
    expect(ends).to.deep.equal([false, true, false]);
  });
});

describe('a peer whose heartbeat is missing', () => {
  /** For how many election timeouts it counts as busy, if this much arrives from it in the first ones. */
  function busyTimeouts(arrivingBytes: readonly number[], sentBytes = 0): number {
    const clock = { now: () => 0 };
    let progress = { sentBytes: 0, deliveredBytes: 0 };
    const rounds = new Rounds({
      clock,
      patience: new Patience(clock),
      electionTimeoutMs,
      progressOf: () => progress,
    });
    rounds.onConnected(peer);
    rounds.onMessage(peer);
    for (let count = 0; count < 100; count += 1) {
      progress = { sentBytes, deliveredBytes: progress.deliveredBytes + (arrivingBytes[count] ?? 0) };
      if (!rounds.tick(false, sentBytes > 0).busy.includes(peer)) return count;
    }
    return Infinity;
  }

  it('is not busy if only the responses to pings arrive', () => {
    expect(busyTimeouts(Array<number>(50).fill(100))).to.equal(0);
  });

  it('is not waited for after what may have been its last bytes', () => {
    expect(busyTimeouts([5000])).to.equal(1);
  });

  it('may pause for 1 s in a transfer, and for 3 s on a slow link', () => {
    expect([2, 5].map((count) => busyTimeouts(Array<number>(count).fill(5000)) - count)).to.deep.equal([
      10, 30,
    ]);
  });

  it('is busy for 1 s for a leader that has sent it long entries', () => {
    expect(busyTimeouts([], 100_000)).to.equal(10);
  });
});
