import { expect } from 'chai';
import * as fc from 'fast-check';
import { PeerRecords, pinRecord, recordedPeers } from '../../../src/replica/directory/peer-records.js';
import type { Header } from '../../../src/replicated-log/header.js';
import { incarnation, replicaId } from '../../../src/replicated-log/ids.js';
import { PeerRegistry, type RecordedPeers } from '../../../src/replicated-log/peer-registry.js';
import type { LogRecord } from '../../../src/storage/wal/record.js';
import { FakeClock } from '../../support/fake-clock.js';
import { clusterId, headerOf, incarnationOf, membersOf, watermarkOf } from '../../support/registries.js';

/** The registry of replica 1 of three, restored from `recorded`. */
const registryFrom = (recorded?: RecordedPeers): PeerRegistry =>
  new PeerRegistry({
    members: membersOf(3),
    me: replicaId(1),
    clusterId,
    incarnation: incarnationOf(1),
    clock: new FakeClock(),
    handshake: 'none',
    ...(recorded === undefined ? {} : { recorded }),
  });

const from = (peer: number, changes: Partial<Header> = {}): Header =>
  headerOf({ from: replicaId(peer), incarnation: incarnationOf(peer), ...changes });

/** The values that must survive a restart. */
const durableState = (registry: PeerRegistry) => ({
  peers: [...registry.recordedPeers()].sort((left, right) => left.replica - right.replica),
  watermarks: registry.watermarks
    .entries()
    .filter(({ replica, through }) => replica !== registry.me && through !== undefined)
    .sort((left, right) => left.replica - right.replica),
});

/** A registry whose records are collected in the order of the log. */
class Recorder {
  readonly log: LogRecord[] = [];
  readonly records: PeerRecords;

  constructor(readonly registry: PeerRegistry) {
    this.records = new PeerRecords(registry);
  }

  frame(...others: readonly LogRecord[]): void {
    this.log.push(...this.records.takeChanges(), ...others);
  }

  recordPeer(peer: number): void {
    const id = replicaId(peer);
    const unrecorded = this.registry.unrecordedIncarnation(id);
    if (unrecorded === undefined) return;
    this.frame(pinRecord({ replica: id, incarnation: unrecorded }));
    this.registry.markRecorded(id);
  }

  restarted(): PeerRegistry {
    return registryFrom(recordedPeers(this.log));
  }
}

describe('peer records', () => {
  it('restore incarnations, log positions and truncation watermarks', () => {
    const recorder = new Recorder(registryFrom());
    recorder.registry.acceptHeader(
      from(2, { bootCounter: 3, durableLsn: 40, done: [watermarkOf(2, 7), watermarkOf(3, 5)] }),
    );
    recorder.recordPeer(2);
    recorder.frame();
    const restarted = recorder.restarted();
    expect(restarted.recordedPeers()).to.deep.equal([
      {
        replica: 2,
        incarnation: incarnationOf(2),
        log: { bootCounter: 3, durableLsn: 40, earlierDurableLsn: 0 },
      },
    ]);
    expect(restarted.watermarks.throughOf(replicaId(2))).to.equal(7);
    expect(restarted.watermarks.throughOf(replicaId(3))).to.equal(5);
    expect(restarted.unrecordedIncarnation(replicaId(2)), 'is already recorded').to.equal(undefined);
  });

  it('distinguish the latest start of a peer from earlier ones, over several restarts', () => {
    let recorder = new Recorder(registryFrom());
    const expected = [
      { bootCounter: 1, durableLsn: 10, earlierDurableLsn: 0 },
      { bootCounter: 2, durableLsn: 12, earlierDurableLsn: 10 },
      { bootCounter: 4, durableLsn: 11, earlierDurableLsn: 12 },
      { bootCounter: 5, durableLsn: 30, earlierDurableLsn: 12 },
    ];
    for (const log of expected) {
      recorder.registry.acceptHeader(from(2, log));
      recorder.recordPeer(2);
      recorder.frame();
      const next = new Recorder(recorder.restarted());
      next.log.push(...recorder.log);
      expect(next.registry.recordedPeers().map((pin) => pin.log)).to.deep.equal([log]);
      recorder = next;
    }
  });

  it('contain only values that increased, and only of recorded peers', () => {
    const recorder = new Recorder(registryFrom());
    recorder.registry.acceptHeader(from(2, { bootCounter: 1, durableLsn: 4, done: [watermarkOf(2, 1)] }));
    expect(recorder.records.takeChanges().map(({ kind }) => kind)).to.deep.equal(['done']);
    expect(recorder.records.takeChanges()).to.deep.equal([]);
    recorder.recordPeer(2);
    expect(recorder.records.takeChanges().map(({ kind, slot }) => [kind, slot])).to.deep.equal([
      ['peer-lsn', 4],
    ]);
    expect(recorder.records.takeChanges()).to.deep.equal([]);
    recorder.registry.acceptHeader(from(2, { bootCounter: 1, durableLsn: 3 }));
    expect(recorder.records.takeChanges(), 'a reordered message').to.deep.equal([]);
    recorder.registry.acceptHeader(from(2, { bootCounter: 1, durableLsn: 5, done: [watermarkOf(2, 2)] }));
    expect(recorder.records.takeChanges().map(({ kind, slot }) => [kind, slot])).to.deep.equal([
      ['done', 3],
      ['peer-lsn', 5],
    ]);
  });

  it('keep the log position of a peer that is recorded twice', () => {
    const recorder = new Recorder(registryFrom());
    recorder.registry.acceptHeader(from(2, { bootCounter: 2, durableLsn: 9 }));
    recorder.recordPeer(2);
    // Two concurrent Hellos: the second record was written after the first was synced.
    recorder.frame(pinRecord({ replica: replicaId(2), incarnation: incarnationOf(2) }));
    expect(recorder.restarted().recordedPeers()).to.deep.equal(recorder.registry.recordedPeers());
  });

  it('ignore values of an incarnation other than the recorded one', () => {
    const recorder = new Recorder(registryFrom());
    recorder.registry.acceptHeader(from(2, { bootCounter: 2, durableLsn: 9 }));
    recorder.recordPeer(2);
    recorder.frame();
    const stranger = incarnation('another-process');
    recorder.log.push(pinRecord({ replica: replicaId(2), incarnation: stranger }));
    expect(recordedPeers(recorder.log).peers).to.deep.equal([
      { replica: 2, incarnation: stranger, log: { bootCounter: 0, durableLsn: 0, earlierDurableLsn: 0 } },
    ]);
  });

  it('contain the own incarnation once a majority of the peers has recorded it', () => {
    const recorder = new Recorder(registryFrom());
    const own = { replica: replicaId(1), incarnation: incarnationOf(1) };
    expect(recordedPeers(recorder.records.all(undefined)).peers).to.deep.equal([]);
    const { peers } = recordedPeers(recorder.records.all(own));
    expect(peers.map(({ replica }) => replica)).to.deep.equal([1]);
    expect(
      registryFrom({ peers, watermarks: [] }).recordedPeers(),
      'a replica is not its own peer',
    ).to.deep.equal([]);
  });

  interface Step {
    readonly what: 'message' | 'frame' | 'pin' | 'repeat-all';
    readonly peer: number;
    readonly boot: number;
    readonly lsn: number;
    readonly through: number;
  }

  const randomSteps = fc.array(
    fc.record<Step>({
      what: fc.constantFrom('message', 'message', 'message', 'frame', 'pin', 'repeat-all'),
      peer: fc.integer({ min: 2, max: 3 }),
      boot: fc.integer({ min: 1, max: 4 }),
      lsn: fc.integer({ min: 0, max: 20 }),
      through: fc.integer({ min: 0, max: 9 }),
    }),
    { maxLength: 40 },
  );

  it('restore the same values from the history and from one complete set of records', async () => {
    await fc.assert(
      fc.property(randomSteps, (steps) => {
        const recorder = new Recorder(registryFrom());
        let repeated: readonly LogRecord[] = [];
        for (const { what, peer, boot, lsn, through } of steps) {
          if (what === 'frame') recorder.frame();
          else if (what === 'pin') recorder.recordPeer(peer);
          else if (what === 'repeat-all') {
            // Other frames may be written between the creation and the write of these records.
            recorder.log.push(...repeated);
            repeated = recorder.records.all(undefined);
          } else {
            recorder.registry.acceptHeader(
              from(peer, { bootCounter: boot, durableLsn: lsn, done: [watermarkOf(peer, through)] }),
            );
          }
        }
        recorder.frame();
        recorder.log.push(...repeated);
        const live = durableState(recorder.registry);
        expect(durableState(recorder.restarted())).to.deep.equal(live);
        expect(durableState(registryFrom(recordedPeers(recorder.records.all(undefined))))).to.deep.equal(
          live,
        );
      }),
    );
  });
});
