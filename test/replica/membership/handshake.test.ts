import { expect } from 'chai';
import { HelloProtocol, type Hello } from '../../../src/replica/membership/handshake.js';
import { replicaId } from '../../../src/replicated-log/ids.js';
import { unknownLogPosition } from '../../../src/replicated-log/log-position.js';
import { PeerRefusal } from '../../../src/replicated-log/peer-registry.js';
import { defaultSessionParameters } from '../../../src/state/limits.js';
import { FakeClock } from '../../support/fake-clock.js';
import { headerBetween, incarnationOf, membersOf, registryOf } from '../../support/registries.js';
import { rejection } from '../../support/rejection.js';

const hello: Hello = {
  engine: 'omnipaxos',
  members: membersOf(3),
  sessionParameters: defaultSessionParameters,
  clientAddress: undefined,
  lastSlot: undefined,
  applied: undefined,
  initialStateVersion: 1,
  minimumStateVersion: 1,
  maximumStateVersion: 1,
  stateVersion: 1,
  checkpoint: undefined,
  reportedPeers: [{ replica: replicaId(1), incarnation: incarnationOf(1), ...unknownLogPosition }],
  isDiskFull: false,
  reachedMembers: membersOf(4),
  lostVoters: [],
};

describe('a Hello from a replica that has joined in a later epoch', () => {
  it('adds the sender to the peers only if it belongs to the same group', async () => {
    const clock = new FakeClock();
    const registry = registryOf(1, 3, clock, 'required');
    const protocol = new HelloProtocol({
      registry,
      links: new Map(),
      clock,
      intervalMs: 500,
      ownHello: () => hello,
      recordPeer: () => Promise.resolve(),
      onHello: () => undefined,
      onOutcome: () => undefined,
    });
    const fromGroup = (groupId: number) =>
      protocol.handleHello({ header: { ...headerBetween(4, 1), configEpoch: 1, groupId }, body: hello });
    expect((await rejection(fromGroup(7), PeerRefusal)).refusal).to.equal('wrong-cluster');
    expect(registry.peers).to.deep.equal([2, 3]);
    await fromGroup(0);
    expect(registry.peers).to.deep.equal([2, 3, 4]);
  });
});

describe('the rounds of Hellos', () => {
  it('begin early for the Hello of a peer, but at most by half an interval', async () => {
    const clock = new FakeClock();
    const sentMs: number[] = [];
    const fromPeer = { header: headerBetween(2, 1), body: hello };
    const respond = () => {
      sentMs.push(clock.now());
      return Promise.resolve(fromPeer);
    };
    const protocol = new HelloProtocol({
      registry: registryOf(1, 3, clock, 'required'),
      links: new Map([[replicaId(2), { hello: respond }]]),
      clock,
      intervalMs: 500,
      ownHello: () => hello,
      recordPeer: () => Promise.resolve(),
      onHello: () => undefined,
      onOutcome: () => undefined,
    });
    protocol.start();
    for (const atMs of [200, 800, 900]) clock.timer(atMs, () => void protocol.handleHello(fromPeer));
    await clock.runUntil(() => sentMs.length === 4, 5000);
    protocol.close();
    expect(sentMs).to.deep.equal([0, 500, 800, 1300]);
    expect(clock.waiting, 'timers').to.equal(0);
  });
});
