import { expect } from 'chai';
import { emptyLog } from '../../../src/engines/omnipaxos/accepted-log.js';
import type { Message } from '../../../src/engines/omnipaxos/messages.js';
import { OmnipaxosPeer } from '../../../src/engines/omnipaxos/peer.js';
import type { Exchange, OmnipaxosLink } from '../../../src/engines/omnipaxos/service.js';
import { replicaId } from '../../../src/replicated-log/ids.js';
import { PeerRegistry } from '../../../src/replicated-log/peer-registry.js';
import { VoteGuard } from '../../../src/replicated-log/vote-guard.js';
import { seededRandom } from '../../../src/runtime/random.js';
import { memoryJournal } from '../../../src/storage/journal.js';
import { FakeClock, turns } from '../../support/fake-clock.js';
import { memoryDuplex } from '../../support/memory-duplex.js';
import { ballotOf, textOf, valueOf } from '../../support/paxos-values.js';
import { clusterId, incarnationOf, watermarkOf } from '../../support/registries.js';
import { rejection } from '../../support/rejection.js';
import { electionTimeoutMs, OmnipaxosPeerFixture } from './fixtures.js';
import { acceptDecideOf, acceptSyncOf, prepareOf } from './omnipaxos-machine.js';

const ballot = ballotOf(5, 2);
const kindsOf = (records: readonly { readonly kind: string }[]) => records.map(({ kind }) => kind);

describe('an OmniPaxos peer with a slow journal', () => {
  let fixture: OmnipaxosPeerFixture;
  let peer: OmnipaxosPeer;

  beforeEach(async () => {
    fixture = new OmnipaxosPeerFixture();
    ({ peer } = fixture);
    fixture.syncs = false;
    peer.start();
    await turns();
  });
  afterEach(() => peer.close());

  const send = async (...messages: Message[]) => {
    fixture.two.send(...messages);
    await turns();
  };
  const synced = async () => {
    fixture.journal.sync();
    await turns();
  };

  it('sends its promise, also a repeated one, only after the append has resolved', async () => {
    await send(prepareOf(ballot, 1));
    await send(prepareOf(ballot, 2));
    expect(fixture.journal.records).to.deep.equal([{ kind: 'promise', ballot }]);
    expect(fixture.two.of('promise')).to.deep.equal([]);
    fixture.journal.appended[0]!.resolve();
    await turns();
    expect(fixture.two.of('promise').map(({ sync }) => sync)).to.deep.equal([1]);
    await synced();
    expect(fixture.two.of('promise').map(({ sync }) => sync)).to.deep.equal([1, 2]);
  });

  it('sends its votes only once their entries are on disk, in order', async () => {
    await send(prepareOf(ballot, 1));
    await send(acceptSyncOf(ballot, 1, 0, ['a'], { decidedEnd: 1 }));
    await send(acceptDecideOf(ballot, 1, 1, 1, ['b', 'c'], 1));
    expect(fixture.two.of('accepted')).to.deep.equal([]);
    expect(fixture.journal.appended.map(({ records }) => kindsOf(records))).to.deep.equal([
      ['promise'],
      ['truncate', 'entry', 'decided'],
      ['entry', 'entry'],
    ]);
    await synced();
    expect(fixture.two.of('accepted').at(-1)).to.deep.equal({ kind: 'accepted', ballot, acceptedEnd: 3 });
  });

  it('persists the decided index lazily and reports it as durable only afterwards', async () => {
    await send(prepareOf(ballot, 1));
    await send(acceptSyncOf(ballot, 1, 0, ['a', 'b']));
    await synced();
    await send(acceptDecideOf(ballot, 1, 1, 2, [], 2));
    expect(peer.decidedEnd).to.equal(2);
    expect(textOf(peer.decided(1)!)).to.equal('b');
    expect(peer.registry.decidedThrough).to.equal(1);
    await fixture.afterMs(electionTimeoutMs);
    expect(fixture.journal.appended.at(-1)).to.deep.include({
      lazy: true,
      records: [{ kind: 'decided', decidedEnd: 2 }],
    });
    expect(peer.durablyDecidedEnd).to.equal(0);
    let notifications = 0;
    peer.onDurablyDecided(() => (notifications += 1));
    await synced();
    expect([peer.durablyDecidedEnd, notifications]).to.deep.equal([2, 1]);
  });

  it('writes the decided index with the next entries, and when it closes', async () => {
    await send(prepareOf(ballot, 1));
    await send(acceptSyncOf(ballot, 1, 0, ['a']));
    await send(acceptDecideOf(ballot, 1, 1, 1, [], 1), acceptDecideOf(ballot, 1, 2, 1, ['b'], 1));
    await send(acceptDecideOf(ballot, 1, 3, 2, [], 2));
    await synced();
    expect(peer.durablyDecidedEnd).to.equal(1);
    peer.close();
    expect(fixture.journal.appended.slice(2).map(({ records }) => kindsOf(records))).to.deep.equal([
      ['entry', 'decided'],
      ['decided'],
    ]);
  });

  it('leads and decides only with its own records on disk', async () => {
    fixture.three.answers.prepares = false;
    fixture.three.answers.values = false;
    await fixture.afterMs(3 * electionTimeoutMs);
    expect(kindsOf(fixture.journal.records)).to.deep.equal(['promise']);
    expect(fixture.two.of('prepare')).to.deep.equal([]);
    await synced();
    await synced();
    expect(fixture.two.of('prepare')).to.have.length.above(0);
    expect(peer.leadership.kind).to.equal('leading');
    expect(peer.proposal(valueOf('a'))).to.deep.include({ kind: 'proposed', slot: 0 });
    await turns();
    expect(fixture.two.of('accept-decide'), 'values are sent before the own fsync').to.have.length(1);
    expect(peer.decidedEnd).to.equal(0);
    await synced();
    expect(peer.decidedEnd).to.equal(1);
  });

  it('stops when an append fails and reports the error', async () => {
    await send(prepareOf(ballot, 1));
    const failure = new Error('disk failure');
    fixture.journal.fail(failure);
    await turns();
    expect(fixture.failures).to.deep.equal([failure]);
    expect(fixture.two.of('promise')).to.deep.equal([]);
    expect(fixture.two.ends, 'its streams have ended').to.have.length(1);
    await fixture.afterMs(1000);
    expect(fixture.two.lines).to.have.length(1);
    expect(peer.leadership).to.deep.equal({ kind: 'following', leader: undefined });
    expect(fixture.clock.waiting).to.equal(0);
  });

  it('stops when a lazy append fails', async () => {
    await send(prepareOf(ballot, 1));
    await send(acceptSyncOf(ballot, 1, 0, ['a']));
    await synced();
    await send(acceptDecideOf(ballot, 1, 1, 1, [], 1));
    await fixture.afterMs(electionTimeoutMs);
    const failure = new Error('disk failure');
    fixture.journal.fail(failure);
    await turns();
    expect(fixture.failures).to.deep.equal([failure]);
  });

  it('raises its floor when all members are done, and drops entries only once the floor is on disk', async () => {
    await send(prepareOf(ballot, 1));
    await send(acceptSyncOf(ballot, 1, 0, ['a', 'b', 'c'], { decidedEnd: 2 }));
    await synced();
    peer.done(2);
    fixture.two.done = [watermarkOf(2, 1), watermarkOf(3, 2)];
    await send();
    expect(fixture.journal.appended.at(-1)).to.deep.include({
      lazy: true,
      records: [{ kind: 'floor', floor: 2 }],
    });
    expect(peer.floor).to.equal(0);
    await synced();
    expect([peer.floor, peer.held.slots, peer.held.bytes]).to.deep.equal([2, 1, 1]);
    fixture.two.done = [watermarkOf(2, 9), watermarkOf(3, 9)];
    await send();
    await synced();
    expect(peer.floor, 'never above the decided index').to.equal(2);
  });

  it('truncates decided entries only, once the floor is on disk', async () => {
    await send(prepareOf(ballot, 1));
    await send(acceptSyncOf(ballot, 1, 0, ['a', 'b', 'c'], { decidedEnd: 2 }));
    await synced();
    expect((await rejection(peer.truncate(2), RangeError)).message)
      .to.include('slot 2')
      .and.include('below 2');
    const cut = peer.truncate(1);
    await turns();
    expect(peer.floor).to.equal(0);
    await synced();
    await cut;
    expect(peer.floor).to.equal(2);
  });
});

describe('OmnipaxosPeer', () => {
  it('sends nothing until it may vote', async () => {
    const gate = new VoteGuard();
    const fixture = new OmnipaxosPeerFixture({ voteGuard: gate });
    fixture.peer.start();
    await fixture.afterMs(3 * electionTimeoutMs);
    fixture.two.send(prepareOf(ballot, 1), { kind: 'heartbeat-request', round: 3, sent: undefined });
    await fixture.settle();
    expect(fixture.two.received).to.deep.equal([]);
    expect(fixture.journal.records).to.deep.equal([]);
    gate.allowVoting();
    fixture.two.send(prepareOf(ballot, 1), { kind: 'heartbeat-request', round: 3, sent: undefined });
    await fixture.settle();
    expect(kindsOf(fixture.two.received)).to.deep.equal(['heartbeat', 'promise']);
    fixture.peer.close();
  });

  it('sends the decided index alone once no entries have followed for 5 ms', async () => {
    const fixture = new OmnipaxosPeerFixture();
    await fixture.lead();
    fixture.peer.proposal(valueOf('a'));
    await fixture.settle();
    const before = fixture.two.of('accept-decide').length;
    fixture.clock.advance(5);
    await turns();
    const notifications = fixture.two.of('accept-decide').slice(before);
    expect(notifications).to.have.length(1);
    expect(notifications[0]).to.deep.include({ values: [], first: 1, decidedEnd: 1 });
    await fixture.afterMs(50);
    expect(fixture.two.of('accept-decide')).to.have.length(before + 1);
    fixture.peer.close();
  });

  it('refuses proposals while it does not lead and names the leader', async () => {
    const fixture = new OmnipaxosPeerFixture();
    expect(fixture.peer.proposal(valueOf('a'))).to.deep.equal({ kind: 'not-leader', leader: undefined });
    fixture.peer.start();
    await fixture.settle();
    fixture.two.send(prepareOf(ballot, 1));
    await fixture.settle();
    expect(fixture.peer.proposal(valueOf('a'))).to.deep.equal({ kind: 'not-leader', leader: 2 });
    expect(fixture.peer.acceptedEnd).to.equal(0);
    fixture.peer.close();
  });

  it('resumes from recovered state with a higher ballot and returns unapplied values', async () => {
    const log = {
      ...emptyLog,
      promised: ballotOf(7, 1),
      accepted: ballotOf(7, 1),
      floor: 2,
      values: [valueOf('c')],
      decidedEnd: 2,
    };
    const unapplied = new Map([[1, valueOf('b')]]);
    const fixture = new OmnipaxosPeerFixture({ recovered: { log, unapplied, missingThrough: undefined } });
    expect([fixture.peer.isRecovered, fixture.peer.floor, fixture.peer.decidedEnd]).to.deep.equal([
      true,
      2,
      2,
    ]);
    expect(fixture.peer.decided(0)).to.equal(undefined);
    expect(textOf(fixture.peer.decided(1)!)).to.equal('b');
    expect(fixture.peer.decided(1), 'each value is returned once').to.equal(undefined);
    expect(fixture.peer.leadership.kind).to.equal('following');
    await fixture.lead();
    expect(fixture.peer.leadership).to.deep.equal({ kind: 'leading', ballot: ballotOf(8, 1) });
    await fixture.settle();
    expect(fixture.peer.decidedEnd, 'its suffix is accepted again').to.equal(3);
    fixture.peer.close();
  });

  it('leaves no timer or stream behind when closed', async () => {
    const fixture = new OmnipaxosPeerFixture();
    fixture.three.answers.opening = false;
    await fixture.lead();
    let changes = 0;
    fixture.peer.onLeadershipChange(() => (changes += 1));
    fixture.peer.close();
    fixture.peer.close();
    await turns();
    expect(changes).to.equal(1);
    expect(fixture.clock.waiting).to.equal(0);
    expect([fixture.two.ends.length, fixture.three.ends.length]).to.deep.equal([
      1,
      fixture.three.lines.length,
    ]);
    expect(fixture.peer.proposal(valueOf('a')).kind).to.equal('not-leader');
    expect(fixture.failures).to.deep.equal([]);
  });
});

describe('OmniPaxos peers with sparse ids', () => {
  const ids = [2, 40, 700];

  it('truncate only what every member is done with', async () => {
    const clock = new FakeClock();
    const members = ids.map((id) => ({ id: replicaId(id), address: `sparse:${id}` }));
    const peers = new Map<number, OmnipaxosPeer>();
    const linkTo = (id: number): OmnipaxosLink => ({
      exchange: memoryDuplex<Exchange>({
        accept: (stream) => peers.get(id)!.accept(stream),
        carry: (_way, _freight, arrive) => void clock.timer(1, arrive),
      }),
    });
    for (const me of ids) {
      const registry = new PeerRegistry({
        members,
        me: replicaId(me),
        clusterId,
        incarnation: incarnationOf(me),
        clock,
        handshake: 'none',
      });
      const links = new Map(ids.filter((id) => id !== me).map((id) => [replicaId(id), linkTo(id)]));
      const random = seededRandom(me);
      const journal = memoryJournal<never>();
      peers.set(me, new OmnipaxosPeer({ registry, links, journal, clock, random, electionTimeoutMs }));
    }
    const all = [...peers.values()];
    for (const peer of all) peer.start();
    const leader = () => all.find(({ leadership }) => leadership.kind === 'leading');
    await clock.runUntil(() => leader() !== undefined, 1000);
    for (const text of ['a', 'b', 'c']) leader()!.proposal(valueOf(text));
    await clock.runUntil(() => all.every(({ decidedEnd }) => decidedEnd === 3), 1000);
    const mins = () => all.map(({ registry, floor }) => [registry.watermarks.min(), floor]);
    peers.get(2)!.done(2);
    peers.get(700)!.done(1);
    const later = clock.now() + 500;
    await clock.runUntil(() => clock.now() > later, 1000);
    expect(mins()).to.deep.equal([0, 1, 2].map(() => [0, 0]));
    peers.get(40)!.done(2);
    await clock.runUntil(() => all.every(({ floor }) => floor === 2), 1000);
    expect(mins()).to.deep.equal([0, 1, 2].map(() => [2, 2]));
    expect(all.map((peer) => textOf(peer.decided(2)!))).to.deep.equal(['c', 'c', 'c']);
    for (const peer of all) peer.close();
  });
});
