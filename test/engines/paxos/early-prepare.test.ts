import { expect } from 'chai';
import { decodeBatch } from '../../../src/replicated-log/wire.js';
import { turns } from '../../support/fake-clock.js';
import { batchOf, decisionOf, logOnPeer, type LogOnPeer } from '../../support/log-on-peer.js';
import { ballotOf, valueOf } from '../../support/paxos-values.js';
import { agreeToAll, decidedText, fromTwo, peerWorld } from '../../support/peer-world.js';

const never = () => new AbortController().signal;

describe('a replica that proposes steadily', () => {
  let world: LogOnPeer;

  beforeEach(() => {
    world = logOnPeer();
    agreeToAll(world);
  });
  afterEach(() => {
    expect(world.failures).to.deep.equal([]);
    return world.log.close();
  });

  /** Proposes one command after another, and returns their results. */
  const write = async (...commands: string[]): Promise<string[]> => {
    const results: string[] = [];
    for (const command of commands)
      results.push(await world.log.propose({ command: valueOf(command), signal: never() }));
    return results;
  };

  const slotsPrepared = () => world.two.prepares.map(({ slot }) => slot);

  it('sends the Prepare of the next slot and the last decision with each Accept', async () => {
    expect(await write('a', 'b', 'c', 'd')).to.deep.equal(['a at 0', 'b at 1', 'c at 2', 'd at 3']);
    expect(slotsPrepared()).to.deep.equal([0, 1]);
    const ballot = ballotOf(1, 1);
    expect(world.two.accepts.map(({ slot, prepare, chosen }) => ({ slot, prepare, chosen }))).to.deep.equal([
      { slot: 0, prepare: undefined, chosen: undefined },
      { slot: 1, prepare: { slot: 2, ballot }, chosen: undefined },
      { slot: 2, prepare: { slot: 3, ballot }, chosen: [{ slot: 1, ballot }] },
      { slot: 3, prepare: { slot: 4, ballot }, chosen: [{ slot: 2, ballot }] },
    ]);
  });

  it('sends a decision by itself if no write follows within 2 ms', async () => {
    await write('a', 'b');
    const decided = () => world.three.decides.map(({ slot }) => slot);
    expect(decided()).to.deep.equal([0]);
    world.clock.advance(2);
    expect(decided()).to.deep.equal([0, 1]);
  });

  it('uses the prepared slot for a write much later', async () => {
    await write('a', 'b');
    await world.afterMs(10_000);
    expect(await write('c')).to.deep.equal(['c at 2']);
    expect(slotsPrepared()).to.deep.equal([0, 1]);
  });

  it('decides a no-op in the prepared slot as soon as another replica uses a later one', async () => {
    await write('a', 'b');
    const theirs = decisionOf(3, batchOf(2, 1, 'theirs'));
    await world.peer.handleAccept(fromTwo({ ...theirs, ballot: ballotOf(1, 2) }));
    await turns();
    const [, , noOp] = world.two.accepts;
    expect([noOp?.slot, noOp && decodeBatch(noOp.value).commands]).to.deep.equal([2, []]);
    expect(world.log.applied).to.equal(2);
    await world.peer.handleDecide(fromTwo(theirs));
    expect(await write('c')).to.deep.equal(['c at 4']);
  });

  it('uses the prepared slot for the next write if another replica has overtaken it meanwhile', async () => {
    await write('a');
    for (const { answers } of world.others) answers.accept = () => 'lost';
    const b = write('b');
    await turns();
    const c = write('c');
    await world.peer.handleDecide(fromTwo(decisionOf(3, batchOf(2, 1, 'theirs'))));
    agreeToAll(world);
    await world.afterMs(100);
    expect([await b, await c]).to.deep.equal([['b at 1'], ['c at 2']]);
  });

  it('prepares again if the peers did not answer the early Prepare', async () => {
    for (const { answers } of world.others) answers.accept = () => ({ kind: 'accept-ok' });
    expect(await write('a', 'b', 'c')).to.deep.equal(['a at 0', 'b at 1', 'c at 2']);
    expect(slotsPrepared()).to.deep.equal([0, 1, 2]);
    expect(world.two.prepares.map(({ ballot }) => ballot.round)).to.deep.equal([1, 1, 1]);
  });

  it('proposes the value that an acceptor reports for the prepared slot', async () => {
    const vote = { ballot: ballotOf(1, 1), value: decisionOf(2, batchOf(3, 1, 'theirs')).value };
    world.two.answers.accept = ({ prepare }) => ({
      kind: 'accept-ok',
      ...(prepare && { prepared: { kind: 'promise', vote: prepare.slot === 2 ? vote : undefined } }),
    });
    expect(await write('a', 'b', 'c')).to.deep.equal(['a at 0', 'b at 1', 'c at 3']);
    expect(world.applied).to.deep.equal(['0 a', '1 b', '2 theirs', '3 c']);
  });
});

describe('a decision that names a ballot', () => {
  const chosen = (slot: number, round: number) =>
    fromTwo({
      slot: 9,
      ballot: ballotOf(1, 2),
      value: valueOf('next'),
      chosen: [{ slot, ballot: ballotOf(round, 2) }],
    });

  it('decides the value that was voted for under this ballot', async () => {
    const { peer } = peerWorld();
    await peer.handleAccept(fromTwo({ slot: 4, ballot: ballotOf(1, 2), value: valueOf('theirs') }));
    await peer.handleAccept(chosen(4, 1));
    expect(decidedText(peer, 4)).to.equal('theirs');
  });

  it('is fetched by an acceptor that voted under another ballot, or not at all', async () => {
    const { peer } = peerWorld();
    const missed: number[] = [];
    peer.onDecisionMissed((slot) => missed.push(slot));
    await peer.handleAccept(fromTwo({ slot: 4, ballot: ballotOf(1, 2), value: valueOf('theirs') }));
    await peer.handleAccept(chosen(4, 2));
    await peer.handleAccept(chosen(5, 1));
    expect([decidedText(peer, 4), decidedText(peer, 5), missed]).to.deep.equal([
      undefined,
      undefined,
      [4, 5],
    ]);
  });
});
