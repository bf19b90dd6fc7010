import { expect } from 'chai';
import { RoundLength } from '../../../src/engines/omnipaxos/round-length.js';
import { replicaId } from '../../../src/replicated-log/ids.js';
import { Patience } from '../../../src/runtime/patience.js';

const electionTimeoutMs = 100;
const peer = replicaId(2);

describe('the length of a heartbeat round', () => {
  let nowMs: number;
  let patience: Patience;
  let length: RoundLength;

  beforeEach(() => {
    nowMs = 0;
    const clock = { now: () => nowMs };
    patience = new Patience(clock);
    length = new RoundLength({ clock, patience, electionTimeoutMs });
    length.onConnected(peer);
  });

  /** The number of timeouts until the round ends. */
  const roundOf = (): number => {
    for (let timeouts = 1; ; timeouts += 1) if (length.tick(false)) return timeouts;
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
    expect(length.tick(false)).to.equal(false);
    length.onDisconnected(peer);
    expect(length.tick(false)).to.equal(true);
  });

  it('may end early', () => {
    patience.observeDelay(200);
    const ends = [false, true, false].map((mayEndEarly) => length.tick(mayEndEarly));
    expect(ends).to.deep.equal([false, true, false]);
  });
});
