import { expect } from 'chai';
import { DirectoryMismatch } from '../../../src/replica/directory/identity.js';
import { sectorBytes, type SimulatedDisk } from '../../../src/sim/disk/disk.js';
import { StorageDamage } from '../../../src/storage/errors.js';
import { frameHeaderBytes } from '../../../src/storage/wal/frame.js';
import { logRecord } from '../../../src/storage/wal/record.js';
import { segmentName } from '../../../src/storage/wal/segment-names.js';
import { recoveryRows } from '../../replica/directory/durability-page.js';
import {
  addSnapshot,
  diskAfter as paxosDiskAfter,
  floorRecord,
  vote,
} from '../../support/data-directories.js';
import { rejection } from '../../support/rejection.js';
import { addSlots, decided, diskAfter, openOmnipaxosOn, reopen } from './omnipaxos-directories.js';

/** Slots 0 to 5, all decided, each in its own frame. */
const sixSlots = (memberCount = 3): Promise<SimulatedDisk> =>
  diskAfter((directory) => addSlots(directory, 0, 5), memberCount);
const flipRecordOf = (disk: SimulatedDisk, sector: number): void =>
  disk.flipBit(segmentName(1), sector * sectorBytes + frameHeaderBytes + 9, 0);
const damageSnapshot = (disk: SimulatedDisk, through: number): void =>
  disk.flipBit(`snapshot-${String(through + 1).padStart(16, '0')}`, 700, 1);
const promised = logRecord('range-promise', { slot: 0, round: 4, replica: 3 });

/** A snapshot through slot 3 with the floor above it, two later decided slots, one undecided slot, and a promise. */
const withSnapshotAlone = (): Promise<SimulatedDisk> =>
  diskAfter(async (directory) => {
    await addSnapshot(directory, 3);
    await directory.log.append([floorRecord(4)]);
    await addSlots(directory, 4, 5);
    await directory.log.append([vote(6), promised]);
  });

/** The expected outcomes of the engine-specific rows of the recovery table in docs/internals/durability.md. */
const rows: Record<string, () => Promise<void>> = {
  'an identity of another replica, cluster, engine, member list or session parameters: the start is refused with both values':
    async () => {
      const disk = await paxosDiskAfter(() => Promise.resolve());
      const { message } = await rejection(openOmnipaxosOn(disk), DirectoryMismatch);
      expect(message).to.include('paxos').and.include('omnipaxos');
    },

  'a log with a torn last frame: the frame is removed, and the replica starts': async () => {
    const disk = await diskAfter(async (directory) => {
      await addSlots(directory, 0, 4);
      const payload = Buffer.alloc(1000, 7);
      await directory.log.append([
        logRecord('truncate', { slot: 5, round: 2, replica: 2 }),
        logRecord('vote', { slot: 5, round: 2, replica: 2, payload }),
      ]);
    });
    disk.overwrite(segmentName(1), 7 * sectorBytes, new Uint8Array(sectorBytes));
    const { applied, acceptedEnd, trouble } = await reopen(disk);
    expect([applied, acceptedEnd, trouble]).to.deep.equal([4, 5, '']);
  },

  'a log with a damaged earlier frame whose slots are known: the replica starts, but abstains from votes through the last of these slots until it has learned them':
    async () => {
      const disk = await diskAfter(async (directory) => {
        await addSlots(directory, 0, 5);
        await directory.log.append([promised]);
      });
      flipRecordOf(disk, 3);
      const found = await reopen(disk);
      expect(found).to.deep.include({ applied: 1, acceptedEnd: 2, decidedEnd: 2, promised: '4.3' });
      expect(found.trouble).to.include('damaged');
    },

  'a log with a damaged earlier frame whose slots are unknown: the start is refused': async () => {
    const disk = await diskAfter(async (directory) => {
      await addSlots(directory, 0, 1);
      await directory.log.append([logRecord('hard', { round: 4, replica: 3 })]);
      await addSlots(directory, 2, 3);
    });
    flipRecordOf(disk, 3);
    expect((await rejection(reopen(disk), StorageDamage)).message).to.include('must not vote again');
  },

  'no snapshot, and a log from slot 0: the whole log is applied': async () => {
    for (const memberCount of [1, 3]) {
      const { applied, sessionsOpened } = await reopen(await sixSlots(memberCount), { memberCount });
      expect([applied, sessionsOpened]).to.deep.equal([5, 6]);
    }
  },

  'a snapshot, and the log after it: the snapshot is loaded, and the log after it is applied': async () => {
    const found = await reopen(await withSnapshotAlone());
    expect(found).to.deep.include({
      applied: 5,
      floor: 4,
      decidedEnd: 6,
      acceptedEnd: 7,
      sessionsOpened: 6,
      promised: '4.3',
      trouble: '',
    });
  },

  'a snapshot newer than the truncation of the log: the snapshot is loaded, and the log is truncated before the replica sends a message':
    async () => {
      const disk = await diskAfter(async (directory) => {
        await addSlots(directory, 0, 1);
        await directory.log.append([vote(2), promised]);
        await addSnapshot(directory, 5);
      });
      const found = await reopen(disk);
      expect(found).to.deep.include({ applied: 5, floor: 6, acceptedEnd: 6, decidedEnd: 6, promised: '4.3' });
      const again = await openOmnipaxosOn(disk);
      expect(again.recovered.hardState.floor, 'the floor is on disk').to.equal(6);
      await again.log.close();
    },

  'a truncated log without a covering snapshot, but with all records on disk: the log is applied after the snapshot, if any':
    async () => {
      for (const through of [undefined, 1]) {
        const disk = await diskAfter(async (directory) => {
          await addSlots(directory, 0, 5);
          if (through !== undefined) await addSnapshot(directory, through);
          await directory.log.append([floorRecord(4)]);
        });
        const { applied, floor, sessionsOpened } = await reopen(disk);
        expect([applied, floor, sessionsOpened]).to.deep.equal([5, 4, 6]);
      }
    },

  'a truncated log without a covering snapshot or the records: the replica keeps its votes and fetches the state from a peer':
    async () => {
      for (const through of [undefined, 1]) {
        const disk = await diskAfter(async (directory) => {
          if (through !== undefined) await addSnapshot(directory, through);
          await directory.log.append([floorRecord(4), ...decided(4), vote(5), promised]);
        });
        const found = await reopen(disk);
        expect(found).to.deep.include({
          applied: through,
          floor: 4,
          decidedEnd: 5,
          acceptedEnd: 6,
          promised: '4.3',
        });
      }
    },

  'the same on a replica without peers: the start is refused': async () => {
    const disk = await diskAfter(async (directory) => {
      await directory.log.append([floorRecord(4), ...decided(4)]);
    }, 1);
    const { message } = await rejection(reopen(disk, { memberCount: 1 }), StorageDamage);
    expect(message).to.include('through 3');
  },

  'a damaged snapshot, and an older one with the log after it: the older one is loaded, and the damaged one is deleted':
    async () => {
      const disk = await diskAfter(async (directory) => {
        await addSnapshot(directory, 1);
        await directory.log.append([floorRecord(2)]);
        await addSlots(directory, 2, 5);
        await addSnapshot(directory, 4);
      });
      damageSnapshot(disk, 4);
      const { applied, sessionsOpened, directory } = await reopen(disk);
      expect([applied, sessionsOpened]).to.deep.equal([5, 6]);
      expect(directory.snapshots.list().map(({ through }) => through)).to.deep.equal([1]);
    },

  'a damaged snapshot, and nothing else that covers its slots: the snapshot is deleted; the replica keeps its votes and fetches the state from a peer':
    async () => {
      const disk = await withSnapshotAlone();
      damageSnapshot(disk, 3);
      const found = await reopen(disk);
      expect(found).to.deep.include({ applied: undefined, floor: 4, acceptedEnd: 7, promised: '4.3' });
      expect(found.directory.snapshots.list()).to.deep.equal([]);
    },

  'a quarantine marker, and `--rebuild`: the snapshots are deleted; the replica keeps its votes and fetches the state from a peer':
    async () => {
      const disk = await withSnapshotAlone();
      const directory = await openOmnipaxosOn(disk);
      await directory.quarantine.set(2);
      await directory.log.close();
      const found = await reopen(disk, { rebuild: true });
      expect(found).to.deep.include({ applied: undefined, floor: 4, acceptedEnd: 7, promised: '4.3' });
      expect(found.directory.snapshots.list()).to.deep.equal([]);
    },

  'a quarantine marker, `--rebuild`, and a log from slot 0: the whole log is applied, and the marker is deleted':
    async () => {
      const disk = await diskAfter(async (directory) => {
        await addSlots(directory, 0, 5);
        await directory.quarantine.set(2);
      });
      expect((await reopen(disk, { rebuild: true })).applied).to.equal(5);
      expect((await reopen(disk)).applied).to.equal(5);
    },
};

describe('a data directory of the omnipaxos engine', () => {
  it('has tests only for rows that the recovery table has', () => {
    expect(recoveryRows()).to.include.members(Object.keys(rows));
  });

  describe('recovers from each state of the recovery table', () => {
    for (const [title, run] of Object.entries(rows)) it(title, run);
  });

  it('recovers without a suffix that a later leader truncated', async () => {
    const disk = await diskAfter(async (directory) => {
      await addSlots(directory, 0, 3);
      await directory.log.append([vote(4), vote(5)]);
      await directory.log.append([
        logRecord('truncate', { slot: 4, round: 2, replica: 2 }),
        { ...vote(4), round: 2 },
        logRecord('decided-through', { slot: 4 }),
      ]);
    });
    const found = await reopen(disk);
    expect(found).to.deep.include({
      applied: 4,
      acceptedEnd: 5,
      decidedEnd: 5,
      promised: '2.2',
      trouble: '',
    });
  });
});
