import { expect } from 'chai';
import * as fc from 'fast-check';
import { incarnation, replicaId } from '../../src/replicated-log/ids.js';
import {
  mergeLogPosition,
  unknownLogPosition,
  type LogPosition,
} from '../../src/replicated-log/log-position.js';
import {
  PeerRefusal,
  PeerRegistry,
  type RecordedPeers,
  type RefusalCause,
} from '../../src/replicated-log/peer-registry.js';
import { headerFromWire, headerToWire } from '../../src/replicated-log/wire.js';
import { FakeClock } from '../support/fake-clock.js';
import {
  clusterId,
  watermarkOf,
  headerBetween,
  headerOf,
  incarnationOf,
  registryOf,
} from '../support/registries.js';
import { thrown } from '../support/rejection.js';

const two = replicaId(2);
const three = replicaId(3);

describe('PeerRegistry', () => {
  let clock: FakeClock;
  let registry: PeerRegistry;

  beforeEach(() => {
    clock = new FakeClock();
    registry = registryOf(1, 3, clock);
  });

  const refused = (header: ReturnType<typeof headerOf>, cause: RefusalCause): PeerRefusal => {
    const before = registry.refusals.get(cause) ?? 0;
    const refusal = thrown(() => registry.acceptHeader(header), PeerRefusal);
    expect(refusal.refusal).to.equal(cause);
    expect(registry.refusals.get(cause)).to.equal(before + 1);
    return refusal;
  };

  it('lists the peers', () => {
    expect(registry.peers).to.deep.equal([two, three]);
  });

  it('creates headers that the receiver accepts', () => {
    const other = registryOf(2, 3);
    const { header } = other.envelope(replicaId(1), 'body');
    expect(header).to.deep.equal(headerOf());
    expect(() => registry.acceptHeader(headerFromWire(headerToWire(header)))).to.not.throw();
    expect(registry.refusals.size).to.equal(0);
  });

  it('refuses another cluster and names both clusters', () => {
    const { message } = refused(headerOf({ clusterId: 'another' }), 'wrong-cluster');
    expect(message).to.include('another').and.to.include(clusterId);
  });

  it('refuses another group, and accepts group 0, which all releases send', () => {
    const overWire = (groupId: number) => headerFromWire(headerToWire(headerOf({ groupId })));
    expect(refused(overWire(7), 'wrong-cluster').message).to.include('group 7');
    expect(() => registry.acceptHeader(overWire(0))).to.not.throw();
  });

  it('refuses a message for another replica', () => {
    const { message } = refused(headerOf({ to: three }), 'wrong-receiver');
    expect(message).to.include('replica 3').and.to.include('replica 1');
  });

  it('refuses a sender that is not a member', () => {
    const { message } = refused(headerBetween(9, 1), 'unknown-sender');
    expect(message).to.include('replica 9');
  });

  it('refuses a sender that claims to be this replica', () => {
    refused(headerOf({ from: replicaId(1), incarnation: incarnationOf(1) }), 'unknown-sender');
  });

  it('refuses another version of the protocol', () => {
    refused(headerOf({ protocolVersion: 2 }), 'garbled');
  });

  it('refuses a peer with another incarnation and keeps accepting the first one', () => {
    registry.acceptHeader(headerOf());
    const changed = headerOf({ incarnation: incarnation('another-process') });
    const { message } = refused(changed, 'changed-incarnation');
    expect(message).to.include('another-process').and.to.include('process-2');
    refused(changed, 'changed-incarnation');
    expect(() => registry.acceptHeader(headerOf())).to.not.throw();
    expect(registry.peer(two).incarnation).to.equal('process-2');
  });

  it('stores nothing from a refused message', () => {
    registry.acceptHeader(headerOf());
    clock.advance(100);
    const watermarks = [watermarkOf(1, 50), watermarkOf(2, 50), watermarkOf(3, 50)];
    for (const changes of [
      { clusterId: 'another' },
      { groupId: 7 },
      { to: three },
      { from: replicaId(9) },
      { protocolVersion: 2 },
      { incarnation: incarnation('another-process') },
    ]) {
      thrown(() => registry.acceptHeader(headerOf({ done: watermarks, ...changes })), PeerRefusal);
    }
    expect(registry.watermarks.entries()).to.deep.equal([]);
    expect(registry.peer(two).lastContactMsAgo).to.equal(100);
  });

  it('keeps the last refusal of a peer until a message of the peer is accepted', () => {
    refused(headerOf({ clusterId: 'another' }), 'wrong-cluster');
    expect(registry.peer(two).refusal).to.include('another');
    expect(registry.peer(three).refusal).to.equal('');
    registry.acceptHeader(headerOf());
    expect(registry.peer(two).refusal).to.equal('');
    registry.markRefusing(two, 'wrong cluster');
    expect(registry.peer(two).refusal).to.equal('rejected by replica 2: wrong cluster');
  });

  it('reports consecutive equal refusals once', () => {
    const reported: string[] = [];
    registry = registryOf(1, 3, undefined, 'none', (message) => reported.push(message));
    for (const clusterId of ['another', 'another', 'a third'])
      refused(headerOf({ clusterId }), 'wrong-cluster');
    for (const from of [8, 8]) refused(headerOf({ from: replicaId(from) }), 'unknown-sender');
    expect(reported.map((message) => /another|a third|replica 8/.exec(message)?.[0])).to.deep.equal([
      'another',
      'a third',
      'replica 8',
    ]);
  });

  it('counts refusals by cause', () => {
    registry.refuse('garbled', 'no header');
    registry.refuse('garbled', 'no ballot', two);
    registry.refuse('wrong-cluster', 'another', two);
    expect([...registry.refusals]).to.deep.equal([
      ['garbled', 2],
      ['wrong-cluster', 1],
    ]);
  });

  it('merges watermarks from peers, including forwarded ones', () => {
    registry.acceptHeader(headerOf({ done: [watermarkOf(2, 4), watermarkOf(3, 2)] }));
    registry.acceptHeader(headerOf({ done: [watermarkOf(2, 4), watermarkOf(3, 1)] }));
    expect(registry.watermarks.throughOf(two)).to.equal(4);
    expect(registry.watermarks.throughOf(three)).to.equal(2);
    expect(registry.watermarks.min()).to.equal(0);
    registry.watermarks.merge(watermarkOf(1, 3));
    expect(registry.watermarks.min()).to.equal(3);
  });

  it('sends all known watermarks', () => {
    registry.acceptHeader(headerOf({ done: [watermarkOf(2, 4)] }));
    registry.watermarks.merge(watermarkOf(1, 3));
    expect(registry.envelope(three, 'body').header.done).to.deep.equal([
      watermarkOf(2, 4),
      watermarkOf(1, 3),
    ]);
  });

  it('ignores a forwarded watermark of another incarnation', () => {
    registry.acceptHeader(headerBetween(3, 1));
    const forwarded = { ...watermarkOf(3, 50), incarnation: incarnation('another-process') };
    registry.acceptHeader(headerOf({ done: [forwarded] }));
    expect(registry.watermarks.throughOf(three)).to.equal(undefined);
  });

  it('ignores its own watermark from peers', () => {
    registry.watermarks.merge(watermarkOf(1, 3));
    registry.acceptHeader(headerOf({ done: [watermarkOf(1, 50)] }));
    expect(registry.watermarks.throughOf(replicaId(1))).to.equal(3);
  });

  it('ignores the watermark of an earlier incarnation of its own id', () => {
    const earlier = { ...watermarkOf(1, 50), incarnation: incarnation('earlier-process') };
    registry.acceptHeader(headerOf({ done: [earlier] }));
    expect(registry.watermarks.throughOf(replicaId(1))).to.equal(undefined);
  });

  describe('with required handshakes', () => {
    beforeEach(() => {
      registry = registryOf(1, 3, clock, 'required');
    });

    it('refuses messages before the handshake and stores nothing from them', () => {
      const refusal = thrown(
        () => registry.acceptHeader(headerOf({ done: [watermarkOf(2, 4)] })),
        PeerRefusal,
      );
      expect(refusal.refusal).to.equal('not-introduced');
      expect(registry.watermarks.entries()).to.deep.equal([]);
      expect(registry.peer(two)).to.deep.include({ isHandshakeComplete: false, lastContactMsAgo: undefined });
    });

    it('accepts messages of a peer after its handshake', () => {
      registry.completeHandshake(headerOf({ done: [watermarkOf(2, 4)] }), undefined);
      expect(registry.watermarks.throughOf(two)).to.equal(4);
      registry.acceptHeader(headerOf({ done: [watermarkOf(2, 5)] }));
      expect(registry.watermarks.throughOf(two)).to.equal(5);
      expect(registry.peer(two)).to.deep.include({ isHandshakeComplete: true, incarnation: 'process-2' });
      thrown(() => registry.acceptHeader(headerBetween(3, 1)), PeerRefusal);
    });

    it('refuses all messages of a peer with a different configuration until a handshake succeeds', () => {
      registry.completeHandshake(headerOf(), undefined);
      const { refusal, message } = thrown(
        () => registry.completeHandshake(headerOf(), 'other members', true),
        PeerRefusal,
      );
      expect({ refusal, message }).to.deep.equal({
        refusal: 'different-identity',
        message: 'other members',
      });
      expect(registry.refusals.get('different-identity')).to.equal(1);
      expect(registry.peer(two).refusal).to.equal('other members');
      thrown(() => registry.acceptHeader(headerOf()), PeerRefusal);
      registry.completeHandshake(headerOf(), undefined);
      expect(() => registry.acceptHeader(headerOf())).to.not.throw();
    });

    it('keeps a handshake if another process sends a different configuration in the name of the peer', () => {
      registry.completeHandshake(headerOf(), undefined);
      thrown(() => registry.completeHandshake(headerOf(), 'other members'), PeerRefusal);
      expect(() => registry.acceptHeader(headerOf())).to.not.throw();
    });

    it('validates the header of a handshake like any other', () => {
      thrown(() => registry.completeHandshake(headerOf({ clusterId: 'another' }), undefined), PeerRefusal);
      expect(registry.refusals.get('wrong-cluster')).to.equal(1);
      expect(registry.peer(two).isHandshakeComplete).to.equal(false);
    });
  });

  describe('across restarts', () => {
    const log = (bootCounter: number, durableLsn: number, earlierDurableLsn: number): LogPosition => ({
      bootCounter,
      durableLsn,
      earlierDurableLsn,
    });
    const reporting = (bootCounter: number, durableLsn: number) => headerOf({ bootCounter, durableLsn });
    const restarted = (recorded: RecordedPeers): PeerRegistry =>
      new PeerRegistry({
        members: registry.members,
        me: registry.me,
        clusterId,
        incarnation: registry.incarnation,
        clock,
        handshake: 'none',
        recorded,
      });

    it('keeps the highest log end that a peer reported in its latest start and in earlier starts', () => {
      for (const [bootCounter, durableLsn, expected] of [
        [2, 10, log(2, 10, 0)],
        [2, 8, log(2, 10, 0)],
        [2, 15, log(2, 15, 0)],
        [3, 12, log(3, 12, 15)],
        [2, 99, log(3, 12, 15)],
        [3, 13, log(3, 13, 15)],
        [5, 20, log(5, 20, 15)],
        [6, 1, log(6, 1, 20)],
      ] as const) {
        registry.acceptHeader(reporting(bootCounter, durableLsn));
        registry.markRecorded(two);
        expect(registry.recordedPeers()[0]?.log, `start ${bootCounter}, frame ${durableLsn}`).to.deep.equal(
          expected,
        );
      }
    });

    it('merges reports of one start in any order', async () => {
      await fc.assert(
        fc.property(fc.array(fc.nat({ max: 50 }), { minLength: 1 }), (lsns) => {
          const known = lsns.reduce((before, lsn) => mergeLogPosition(before, 1, lsn), unknownLogPosition);
          expect(known).to.deep.equal(log(1, Math.max(...lsns), 0));
        }),
      );
    });

    it('returns an incarnation as unrecorded until it is marked as recorded', () => {
      expect(registry.unrecordedIncarnation(two)).to.equal(undefined);
      registry.acceptHeader(headerOf());
      expect(registry.recordedPeers()).to.deep.equal([]);
      expect(registry.unrecordedIncarnation(two)).to.equal(incarnationOf(2));
      registry.markRecorded(two);
      expect(registry.unrecordedIncarnation(two)).to.equal(undefined);
      expect(registry.recordedPeers()).to.deep.equal([
        { replica: two, incarnation: incarnationOf(2), log: log(0, 0, 0) },
      ]);
    });

    it('refuses another incarnation of a recorded peer after a restart', () => {
      const peers = [{ replica: two, incarnation: incarnation('the-first'), log: log(1, 5, 0) }];
      registry = restarted({ peers, watermarks: [] });
      const { message } = refused(headerOf(), 'changed-incarnation');
      expect(message).to.include('the-first').and.to.include('process-2');
      registry.acceptHeader(
        headerOf({ incarnation: incarnation('the-first'), bootCounter: 2, durableLsn: 3 }),
      );
      expect(registry.recordedPeers()[0]?.log).to.deep.equal(log(2, 3, 5));
    });

    it('restores the watermarks of peers, but not its own', () => {
      registry = restarted({
        peers: [],
        watermarks: [watermarkOf(1, 9), watermarkOf(2, 4), watermarkOf(3, 6)],
      });
      expect([1, 2, 3].map((id) => registry.watermarks.throughOf(replicaId(id)))).to.deep.equal([
        undefined,
        4,
        6,
      ]);
      expect(registry.watermarks.min()).to.equal(0);
    });

    it('sends its boot counter and durable log end with every message', () => {
      let end = 7;
      registry = new PeerRegistry({
        members: registry.members,
        me: registry.me,
        clusterId,
        incarnation: registry.incarnation,
        bootCounter: 3,
        durableLsn: () => end,
        clock,
        handshake: 'none',
      });
      expect(registry.envelope(two, 'body').header).to.deep.include({ bootCounter: 3, durableLsn: 7 });
      end = 8;
      expect(registry.envelope(two, 'body').header.durableLsn).to.equal(8);
    });
  });

  it('stores the last reported decided slot of each peer', () => {
    expect(registry.peer(two).decidedThrough).to.equal(undefined);
    registry.acceptHeader(headerOf({ decidedThrough: 7 }));
    expect(registry.peer(two).decidedThrough).to.equal(7);
    expect(registry.peer(three).decidedThrough).to.equal(undefined);
  });

  it('returns the addresses of members only', () => {
    expect(registry.addressOf(three)).to.equal('127.0.0.1:8003');
    expect(thrown(() => registry.addressOf(replicaId(9)), RangeError).message).to.include('9');
  });

  it('measures the time since the last contact and counts active members', () => {
    expect(registry.peer(two).lastContactMsAgo).to.equal(undefined);
    expect(registry.countActive(1000)).to.equal(1);
    registry.acceptHeader(headerOf());
    clock.advance(600);
    registry.acceptHeader(headerBetween(3, 1));
    expect(registry.peer(two).lastContactMsAgo).to.equal(600);
    expect(registry.peer(three).lastContactMsAgo).to.equal(0);
    expect(registry.countActive(1000)).to.equal(3);
    expect(registry.countActive(599)).to.equal(2);
    clock.advance(1000);
    expect(registry.countActive(1000)).to.equal(2);
    expect(registry.countActive(999)).to.equal(1);
  });
});
