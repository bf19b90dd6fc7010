/* oxlint-disable typescript/no-deprecated -- These members are the subject of the tests. */
import { expect } from 'chai';
import { makeOmnipaxosPeer, makePaxosPeer } from '../../src/index.js';
import { replicaId } from '../../src/replicated-log/ids.js';
import { freePorts } from '../support/free-ports.js';
import { hangLimitMs } from '../support/run-settings.js';
import { until } from '../support/until.js';

const untilTrue = (what: string, isTrue: () => boolean) =>
  until(what, hangLimitMs, () => isTrue() || undefined);
const value = Buffer.from('value');

const running: { close(): Promise<void> }[] = [];
const closeAll = async () => {
  for (const closable of running.splice(0).reverse()) await closable.close();
};
const keep = <Closable extends { close(): Promise<void> }>(closable: Closable): Closable => {
  running.push(closable);
  return closable;
};
const peersOf = async (count: number) =>
  (await freePorts(count)).map((port, index) => ({ id: index + 1, address: `127.0.0.1:${port}` }));

describe('the member names of the first release', () => {
  afterEach(closeAll);

  it('work on a PaxosPeer', async () => {
    const peers = await peersOf(3);
    const { peer } = keep(await makePaxosPeer({ peers, me: 1 }));
    const { roster } = peer;
    expect([roster.me, roster.members, roster.peers, roster.majority]).to.deep.equal([1, peers, [2, 3], 2]);
    const events: string[] = [];
    peer.onDurablyLearned(() => events.push(`learned ${peer.durablyLearnedThrough}`));
    peer.onForgotten((floor) => events.push(`floor ${floor}`));
    roster.done.onRise(() => events.push(`done ${roster.done.throughOf(roster.me)}`));
    peer.start(0, value);
    expect(peer.openInstances().map(([slot, open]) => [slot, open.decisionSynced])).to.deep.equal([
      [0, false],
    ]);
    keep(await makePaxosPeer({ peers, me: 2 }));
    await untilTrue('slot 0 is learned', () => events.includes('learned 0'));
    expect([peer.reach, peer.ownReach(), roster.learnedThrough, peer.silence]).to.deep.equal([
      0,
      { reach: 0 },
      0,
      undefined,
    ]);
    expect(await until('peer 2 responds', hangLimitMs, () => peer.askReach(replicaId(2)))).to.deep.equal({
      reach: 0,
    });
    expect(roster.heardWithin(hangLimitMs)).to.equal(2);
    expect(roster.peer(replicaId(2)).heardMsAgo).to.be.a('number');
    peer.done(0);
    await peer.cut(0);
    await peer.install(4, () => events.push('installed'));
    expect(events).to.include.members(['done 0', 'floor 1', 'floor 5', 'installed']);

    const late = keep(await makePaxosPeer({ peers, me: 3 })).peer;
    const behind: number[][] = [];
    late.onBehind((from, slot, floor) => behind.push([from, slot, floor]));
    await until('peer 1 reports its floor', hangLimitMs, () =>
      late.learnFrom(replicaId(1), 0, 0).then(() => behind[0]),
    );
    expect(behind[0]).to.deep.equal([1, 0, 5]);
  });

  it('work in the headers and responses of a PaxosPeer', async () => {
    const peers = await peersOf(3);
    const { peer } = keep(await makePaxosPeer({ peers, me: 1 }));
    const other = keep(await makePaxosPeer({ peers, me: 2 })).peer;
    const [one, two] = [peer.roster.me, other.roster.me];
    other.roster.learnedThrough = 3;
    const { header } = other.roster.envelope(one, undefined);
    expect(header).to.include({ learnedThrough: 3, decidedThrough: 3 });
    other.close();
    const { decidedThrough: _, ...ofFirstRelease } = other.registry.envelope(one, undefined).header;
    const given = [
      { ...ofFirstRelease, learnedThrough: 4 },
      { ...header, learnedThrough: 5 },
      { ...header, decidedThrough: 6 },
    ];
    const recorded = given.map((each) => {
      peer.roster.admit(each);
      return peer.roster.peer(two).learnedThrough;
    });
    expect(recorded).to.deep.equal([4, 5, 6]);

    const ballot = { round: 1, replica: two };
    const accepted = await peer.handleAccept({ header: given[0]!, body: { slot: 0, ballot, value } });
    expect(accepted.header).to.have.property('learnedThrough');
    expect(peer.roster.peer(two).learnedThrough).to.equal(4);
    expect((await peer.handleReach({ header, body: undefined })).body.reach).to.equal(0);
    await peer.install(4);
    const learned = await peer.handleLearn({ header, body: { firstSlot: 0, lastSlot: 0 } });
    expect(learned.body.behind).to.deep.equal({ kind: 'behind', floor: 5 });
    peer.start(5, value);
    expect(peer.openInstances()[0]?.[1].proposing).to.have.nested.property('signal.aborted', false);
  });

  it('work on a stream that an OmnipaxosPeer accepts', async () => {
    const peers = await peersOf(3);
    const other = keep(await makeOmnipaxosPeer({ peers, me: 1 })).peer;
    other.close();
    const { peer } = keep(await makeOmnipaxosPeer({ peers, me: 2, electionTimeoutMs: hangLimitMs }));
    const [one, two] = [other.roster.me, peer.roster.me];
    const sent: object[] = [];
    const { received, ended } = peer.accept({
      send: ({ body }) => sent.push(...body),
      pendingBytes: 0,
      end: () => undefined,
    });
    const { header } = other.roster.envelope(two, undefined);
    const common = { ballot: { round: 1, replica: one }, sync: 1, decidedEnd: 0 };
    received({ header, body: [{ kind: 'prepare', ...common, accepted: undefined, acceptedEnd: 0 }] });
    const promise = await until('it promises', hangLimitMs, () => sent.find((each) => 'counted' in each));
    expect(promise).to.include({ kind: 'promise', counted: true });
    expect(peer.replica.phase).to.have.property('patienceTicks').that.is.above(0);
    received({ header, body: [{ kind: 'behind', ballot: common.ballot, floor: 9 }] });
    expect(peer.replica.phase).to.have.property('askInTicks').that.is.above(0);
    expect(peer.core.isConnected(one)).to.equal(true);
    ended(undefined);
    expect(peer.core.isConnected(one)).to.equal(false);
  });

  it('work on an OmnipaxosPeer', async () => {
    const peers = await peersOf(3);
    const events = new Set<string>();
    const start = async (me: number) => {
      const { peer } = keep(await makeOmnipaxosPeer({ peers, me, electionTimeoutMs: 300 }));
      peer.onLeadership(() => events.add(peer.leadership.kind));
      peer.onHappening((event) =>
        events.add(event.kind === 'behind' ? `behind ${event.floor}` : `confirmed ${event.number}`),
      );
      return peer;
    };
    const pair = [await start(1), await start(2)];
    const views = pair.map(({ replica }) => replica);
    expect(pair.map(({ roster }) => roster.me)).to.deep.equal([1, 2]);
    await untilTrue('a value is decided, and the leader is confirmed', () => {
      for (const peer of pair) {
        if (peer.acceptedEnd === 0) peer.proposal(value);
        peer.confirm(7);
      }
      return (
        views.every(({ log, election }) => log.decidedEnd > 0 && log.counted && election.isLed) &&
        events.has('confirmed 7')
      );
    });
    expect([...events]).to.include('leading');
    await untilTrue('the leader lists its followers', () =>
      views.some(({ phase }) => {
        const followers = phase.kind === 'leading' ? [...phase.followers.values()] : [];
        return followers.some(
          (each) => each.kind === 'synced' && each.toldDecidedEnd > 0 && each.patience.waitTicks > 0,
        );
      }),
    );
    for (const peer of pair) await peer.cut(0);
    const late = await start(3);
    await untilTrue('the third peer needs a snapshot', () => events.has('behind 1'));
    await late.install(0);
    expect(late.floor).to.equal(1);
  });
});
