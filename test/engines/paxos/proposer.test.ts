import { expect } from 'chai';
import type { PaxosPeer } from '../../../src/engines/paxos/peer.js';
import { turns } from '../../support/fake-clock.js';
import { ballotOf, valueOf } from '../../support/paxos-values.js';
import { agreeToAll, decidedText, fromTwo, peerWorld, type PeerWorld } from '../../support/peer-world.js';
import { headerBetween, incarnationOf, watermarkOf } from '../../support/registries.js';

const own = valueOf('own');

describe('a proposing Paxos peer', () => {
  let world: PeerWorld;
  let peer: PaxosPeer;

  beforeEach(() => {
    world = peerWorld();
    ({ peer } = world);
  });

  it('returns from start() immediately and decides its value with a majority', async () => {
    agreeToAll(world);
    peer.start(3, own);
    expect(peer.status(3)).to.deep.equal({ kind: 'pending' });
    await turns();
    expect(decidedText(peer, 3)).to.equal('own');
    for (const { prepares, accepts, decides } of world.others) {
      expect(prepares).to.deep.equal([{ slot: 3, ballot: ballotOf(1, 1) }]);
      expect(accepts).to.deep.equal([{ slot: 3, ballot: ballotOf(1, 1), value: own }]);
      expect(decides).to.deep.equal([{ slot: 3, value: own }]);
    }
  });

  it('decides while one of two peers does not answer', async () => {
    agreeToAll(world);
    world.three.answers.prepare = () => 'silence';
    world.three.answers.accept = () => 'silence';
    peer.start(0, own);
    await turns();
    expect(decidedText(peer, 0)).to.equal('own');
  });

  it('repeats Prepare under one ballot without a majority, so that no log grows', async () => {
    for (const { answers } of world.others) answers.prepare = () => 'lost';
    peer.start(0, own);
    for (let round = 0; round < 20; round += 1) {
      await turns();
      world.clock.advance(1000);
    }
    expect(peer.status(0)).to.deep.equal({ kind: 'pending' });
    expect(world.others.flatMap(({ accepts }) => accepts)).to.deep.equal([]);
    const rounds = world.two.prepares.map(({ ballot }) => ballot.round);
    expect(rounds).to.have.length.above(10);
    expect(new Set(rounds).size).to.equal(1);
  });

  it('learns that its value was chosen although the responses were lost and full disks allow no further ballot', async () => {
    agreeToAll(world);
    for (const { answers } of world.others) answers.accept = () => 'lost';
    peer.start(0, own);
    await turns();
    for (const { answers } of world.others) answers.prepare = () => ({ kind: 'refused', reason: 'no-space' });
    world.two.answers.accept = () => ({ kind: 'reject', highestPromised: ballotOf(7, 3) });
    const pass = async () => {
      for (let round = 0; round < 5; round += 1) {
        world.clock.advance(1000);
        await turns();
      }
    };
    await pass();
    expect(peer.status(0), 'with its own vote alone').to.deep.equal({ kind: 'pending' });
    world.three.answers.accept = () => ({ kind: 'accept-ok' });
    await pass();
    expect(decidedText(peer, 0)).to.equal('own');
    expect(new Set(world.three.accepts.map(({ ballot }) => ballot.round))).to.deep.equal(new Set([1]));
  });

  it('adopts the value of the highest vote among the promises', async () => {
    agreeToAll(world, { ballot: ballotOf(1, 1), value: valueOf('low') });
    world.three.answers.prepare = () => 'silence';
    await peer.handleAccept(fromTwo({ slot: 0, ballot: ballotOf(1, 2), value: valueOf('higher ballot') }));
    peer.start(0, own);
    await turns();
    world.clock.advance(1000);
    await turns();
    expect(decidedText(peer, 0)).to.equal('higher ballot');
  });

  it('exceeds the ballot of a rejection', async () => {
    agreeToAll(world);
    world.two.answers.prepare = ({ ballot }) =>
      ballot.round < 8
        ? { kind: 'reject', highestPromised: ballotOf(7, 3) }
        : { kind: 'promise', vote: undefined };
    world.three.answers.prepare = () => 'silence';
    peer.start(0, own);
    await turns();
    world.clock.advance(1000);
    await turns();
    expect(world.two.prepares.map(({ ballot }) => ballot.round)).to.deep.equal([1, 8]);
    expect(decidedText(peer, 0)).to.equal('own');
  });

  it('proposes once when started twice', async () => {
    agreeToAll(world);
    world.three.answers.prepare = () => 'silence';
    peer.start(0, own);
    peer.start(0, valueOf('second thoughts'));
    await turns();
    peer.start(0, valueOf('third thoughts'));
    await turns();
    expect(decidedText(peer, 0)).to.equal('own');
    expect(world.two.prepares).to.have.length(1);
    expect(world.two.accepts).to.have.length(1);
  });

  it('proposes for many slots concurrently', async () => {
    agreeToAll(world);
    for (const slot of [7, 2, 5]) peer.start(slot, valueOf(`value of ${slot}`));
    await turns();
    expect([2, 5, 7].map((slot) => decidedText(peer, slot))).to.deep.equal([
      'value of 2',
      'value of 5',
      'value of 7',
    ]);
    expect(peer.status(3)).to.deep.equal({ kind: 'pending' });
    expect(peer.max()).to.equal(7);
  });

  for (const phase of ['prepare', 'accept'] as const) {
    it(`broadcasts a decision that it learns from a reply to ${phase}`, async () => {
      agreeToAll(world);
      world.two.answers[phase] = () => ({ kind: 'decided', value: valueOf('theirs') });
      world.three.answers[phase] = () => 'silence';
      peer.start(0, own);
      await turns();
      expect(decidedText(peer, 0)).to.equal('theirs');
      expect(world.three.decides).to.deep.equal([{ slot: 0, value: valueOf('theirs') }]);
    });
  }

  it('stops when the instance is decided', async () => {
    for (const { answers } of world.others) answers.prepare = () => 'lost';
    peer.start(0, own);
    await turns();
    expect(world.clock.waiting).to.equal(1);
    await peer.handleDecide(fromTwo({ slot: 0, value: valueOf('theirs') }));
    await turns();
    expect(world.clock.waiting).to.equal(0);
    expect(peer.openInstances()).to.deep.equal([]);
    peer.start(0, own);
    await turns();
    expect(world.two.prepares).to.have.length(1);
  });

  it('stops when a peer has compacted the slot', async () => {
    for (const { answers } of world.others) answers.prepare = () => ({ kind: 'compacted', floor: 9 });
    peer.start(0, own);
    await turns();
    world.clock.advance(10_000);
    await turns();
    expect(peer.status(0)).to.deep.equal({ kind: 'pending' });
    expect(world.two.prepares).to.have.length(1);
    expect(peer.openInstances().map(([, { proposing }]) => proposing)).to.deep.equal([undefined]);
  });

  it('removes its abort listeners after each round', async () => {
    for (const { answers } of world.others) answers.prepare = () => 'lost';
    peer.start(0, own);
    const proposing = peer.openInstances()[0]![1].proposing!;
    const listeners = new Set<() => void>();
    const add = proposing.addEventListener.bind(proposing);
    proposing.addEventListener = (type, listener) => {
      listeners.add(listener);
      add(type, listener);
    };
    proposing.removeEventListener = (_type, listener) => listeners.delete(listener);
    for (let round = 0; round < 20; round += 1) {
      await turns();
      world.clock.advance(1000);
    }
    expect(world.two.prepares).to.have.length.above(10);
    expect(listeners).to.have.property('size').below(5);
  });

  it('never reuses a ballot, even when started again on the same slot', async () => {
    for (const { answers } of world.others) answers.prepare = () => ({ kind: 'compacted', floor: 9 });
    peer.start(0, own);
    await turns();
    peer.start(0, valueOf('second thoughts'));
    await turns();
    expect(world.two.prepares.map(({ ballot }) => ballot.round)).to.deep.equal([1, 2]);
  });

  it('ignores replies from an unknown incarnation', async () => {
    agreeToAll(world);
    world.three.answers.prepare = () => 'silence';
    await peer.handleLearn({
      header: { ...headerBetween(2, 1), incarnation: incarnationOf(9) },
      body: { firstSlot: 0, lastSlot: 0 },
    });
    peer.start(0, own);
    await turns();
    expect(world.two.accepts).to.deep.equal([]);
    expect(peer.registry.refusals.get('changed-incarnation')).to.equal(1);
  });

  it('truncates the log and stops proposing when a reply raises min()', async () => {
    peer.done(4);
    peer.start(3, own);
    peer.start(6, own);
    await turns();
    const done = [watermarkOf(2, 4), watermarkOf(3, 5)];
    await peer.handleLearn(fromTwo({ firstSlot: 0, lastSlot: 0 }, done));
    expect(peer.min()).to.equal(5);
    expect(peer.status(3)).to.deep.equal({ kind: 'forgotten' });
    await turns();
    expect(peer.floor).to.equal(5);
    expect(peer.heldInstances).to.equal(1);
    world.clock.advance(10_000);
    await turns();
    expect(world.two.prepares.filter(({ slot }) => slot === 3)).to.have.length(1);
  });

  it('merges Done values from replies', async () => {
    agreeToAll(world);
    world.two.done = [watermarkOf(2, 7), watermarkOf(3, 7)];
    peer.done(2);
    peer.start(8, own);
    await turns();
    expect(peer.min()).to.equal(3);
  });

  it('sends nothing after close()', async () => {
    for (const { answers } of world.others) answers.prepare = () => 'lost';
    peer.start(0, own);
    await turns();
    peer.close();
    const sent = world.two.prepares.length;
    for (let count = 0; count < 5; count += 1) {
      world.clock.advance(1000);
      await turns();
    }
    peer.start(1, own);
    await turns();
    expect(world.two.prepares).to.have.length(sent);
    expect(world.clock.waiting).to.equal(0);
  });
});
