import { expect } from 'chai';
import { HelloProtocol, type Hello } from '../../../src/replica/membership/handshake.js';
import type { Envelope } from '../../../src/replicated-log/header.js';
import { replicaId } from '../../../src/replicated-log/ids.js';
import type { LogPosition } from '../../../src/replicated-log/log-position.js';
import type { PeerRegistry } from '../../../src/replicated-log/peer-registry.js';
import { defaultSessionParameters } from '../../../src/state/limits.js';
import { FakeClock } from '../../support/fake-clock.js';
import { headerOf, membersOf, registryOf } from '../../support/registries.js';

const position = (bootCounter: number, durableLsn: number, earlierDurableLsn: number): LogPosition => ({
  bootCounter,
  durableLsn,
  earlierDurableLsn,
});

const helloOf = (registry: PeerRegistry): Hello => ({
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
  reportedPeers: registry.recordedPeers().map(({ log, ...peer }) => ({ ...peer, ...log })),
  isDiskFull: false,
  reachedMembers: [],
  lostVoters: [],
});

describe('the boot counter of a peer', () => {
  let registry: PeerRegistry;
  let protocol: HelloProtocol;

  const message = (bootCounter: number, durableLsn: number) =>
    registry.acceptHeader(headerOf({ bootCounter, durableLsn }));
  const answer = (bootCounter: number, durableLsn: number) =>
    registry.completeHandshake(headerOf({ bootCounter, durableLsn }), undefined, true);
  /** Sends a Hello of the peer, and returns what the response reports of its log. */
  const reportFor = async (bootCounter: number, durableLsn: number) => {
    const request: Envelope<Hello> = {
      header: headerOf({ bootCounter, durableLsn }),
      body: helloOf(registry),
    };
    return (await protocol.handleHello(request)).body.reportedPeers[0];
  };
  const recorded = () => registry.recordedPeers()[0]?.log;

  beforeEach(() => {
    const clock = new FakeClock();
    registry = registryOf(1, 3, clock, 'required');
    protocol = new HelloProtocol({
      registry,
      links: new Map(),
      clock,
      intervalMs: 500,
      ownHello: () => helloOf(registry),
      recordPeer: () => Promise.resolve(),
      onHello: () => undefined,
      onOutcome: () => undefined,
    });
    answer(2, 10);
    registry.markRecorded(replicaId(2));
  });

  it('is not recorded or reported from a message or a Hello that names a wrong one', async () => {
    message(1024, 11);
    await reportFor(64, 11);
    expect(recorded()).to.deep.equal(position(2, 10, 0));
    message(2, 12);
    expect(await reportFor(2, 12)).to.include(position(2, 12, 0));
    expect(await reportFor(3, 12)).to.include(position(3, 12, 12));
  });

  it('is forgotten once the peer has answered with a lower one', async () => {
    message(3, 500);
    answer(2, 11);
    expect(await reportFor(3, 11)).to.include(position(3, 11, 11));
  });

  it('is recorded from the answer to an own Hello, with the log end of the messages before it', () => {
    message(3, 15);
    expect(recorded()).to.deep.equal(position(2, 10, 0));
    answer(3, 14);
    expect(recorded()).to.deep.equal(position(3, 15, 10));
  });

  it('need not be recorded for a restarted peer to learn how far its log had reached (R6)', async () => {
    expect(await reportFor(3, 7)).to.include(position(3, 7, 10));
    message(3, 20);
    expect(await reportFor(4, 18)).to.include(position(4, 18, 20));
    expect(await reportFor(4, 18), 'a repeated Hello').to.include(position(4, 18, 20));
  });

  it('is reported to an old copy of the directory (R6)', async () => {
    answer(5, 30);
    expect(await reportFor(3, 10)).to.include(position(5, 30, 10));
  });
});
