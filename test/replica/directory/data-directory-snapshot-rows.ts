import { expect } from 'chai';
import { decodeChunk, encodeChunk } from '../../../src/state/snapshot/wire.js';
import type { SimulatedDisk } from '../../../src/sim/disk/disk.js';
import { writeChecksummedFile } from '../../../src/storage/checksummed-file.js';
import { StorageDamage } from '../../../src/storage/errors.js';
import {
  addSlots,
  addSnapshot,
  decided,
  diskAfter,
  emptyDisk,
  floorRecord,
  openOn,
  recoveredFrom,
  stateThrough,
  vote,
  expectedIdentity,
} from '../../support/data-directories.js';
import { rejection } from '../../support/rejection.js';

const namesOn = async (disk: SimulatedDisk, pattern: RegExp): Promise<string[]> =>
  (await disk.list()).filter((name) => pattern.test(name));

const refused = async (disk: SimulatedDisk, ...texts: readonly string[]): Promise<void> => {
  const { message } = await rejection(recoveredFrom(disk), StorageDamage);
  for (const text of texts) expect(message).to.include(text);
};

/** Slots 0 to 5, all decided, each in its own frame. */
const sixSlots = (): Promise<SimulatedDisk> => diskAfter((directory) => addSlots(directory, 0, 5));

/** A snapshot of slot 3, a log truncated through slot 3, and the records of all six slots. */
const withSnapshot = (): Promise<SimulatedDisk> =>
  diskAfter(async (directory) => {
    await addSlots(directory, 0, 5);
    await addSnapshot(directory, 3);
    await directory.log.append([floorRecord(4)]);
  });

/** The same without the records of slots that the snapshot covers. */
const withSnapshotAlone = (): Promise<SimulatedDisk> =>
  diskAfter(async (directory) => {
    await addSnapshot(directory, 3);
    await directory.log.append([floorRecord(4)]);
    await addSlots(directory, 4, 5);
  });

const damageSnapshot = (disk: SimulatedDisk, through: number): void =>
  disk.flipBit(`snapshot-${String(through + 1).padStart(16, '0')}`, 700, 1);

const suspectDisk = (): Promise<SimulatedDisk> =>
  diskAfter(async (directory) => {
    await addSnapshot(directory, 3);
    await directory.log.append([floorRecord(4), ...decided(4), vote(7)]);
    await directory.quarantine.set(2);
  });

/** The directory of a replica without peers. */
async function aloneWith(
  fill: (directory: Awaited<ReturnType<typeof openOn>>) => Promise<void>,
): Promise<SimulatedDisk> {
  const disk = emptyDisk();
  const directory = await openOn(disk, { expected: expectedIdentity(1) });
  await fill(directory);
  await directory.log.close();
  return disk.clone();
}

const sixSlotsAlone = (more: readonly ReturnType<typeof floorRecord>[]): Promise<SimulatedDisk> =>
  aloneWith(async (directory) => {
    await addSlots(directory, 0, 5);
    if (more.length > 0) await directory.log.append(more);
  });

/** Tests for the rows of docs/internals/durability.md on snapshots and the quarantine marker. */
export const snapshotRows: Record<string, () => Promise<void>> = {
  'no snapshot, and a log from slot 0: the whole log is applied': async () => {
    for (const memberCount of [1, 3]) {
      const disk = await (memberCount === 3 ? sixSlots() : sixSlotsAlone([]));
      const { applied, sessionsOpened } = await recoveredFrom(disk, { memberCount });
      expect([applied, sessionsOpened]).to.deep.equal([5, 6]);
    }
  },

  'a snapshot of an unsupported state version: the start is refused, and nothing is deleted': async () => {
    const disk = await diskAfter(async (directory) => {
      await addSlots(directory, 0, 5);
      const writer = await directory.snapshots.begin(3);
      const [first, ...rest] = stateThrough(3).snapshot().chunks();
      const header = decodeChunk(first!);
      if (header.kind !== 'header') throw new Error('a snapshot begins with its header');
      await writer.write(encodeChunk({ ...header, header: { ...header.header, stateVersion: 99 } }));
      for (const chunk of rest) await writer.write(chunk);
      await writer.commit();
      await directory.log.append([floorRecord(4)]);
    });
    await refused(disk, 'state version is 99', 'the version of Synod that wrote it');
    expect(await namesOn(disk, /^snapshot/)).to.have.lengthOf(1);
  },

  'a snapshot, and the log after it: the snapshot is loaded, and the log after it is applied': async () => {
    for (const disk of [await withSnapshot(), await withSnapshotAlone()]) {
      const { applied, floor, sessionsOpened } = await recoveredFrom(disk);
      expect([applied, floor, sessionsOpened]).to.deep.equal([5, 4, 6]);
    }
  },

  'a snapshot newer than the truncation of the log: the snapshot is loaded, and the log is truncated before the replica sends a message':
    async () => {
      const disk = await diskAfter(async (directory) => {
        await addSlots(directory, 0, 1);
        await directory.log.append([vote(2), vote(9)]);
        await addSnapshot(directory, 5);
      });
      const { applied, floor, sessionsOpened, replica } = await recoveredFrom(disk);
      expect([applied, floor, sessionsOpened]).to.deep.equal([5, 6, 6]);
      expect(
        replica.engine.peer.openInstances().map(([slot]) => slot),
        'the vote after the snapshot',
      ).to.deep.equal([9]);
      const again = await openOn(disk);
      expect(again.recovered.hardState.floor, 'the truncation is durable').to.equal(6);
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
        const { applied, floor, sessionsOpened } = await recoveredFrom(disk);
        expect([applied, floor, sessionsOpened]).to.deep.equal([5, 4, 6]);
      }
      const alone = await sixSlotsAlone([floorRecord(6)]);
      expect((await recoveredFrom(alone, { memberCount: 1 })).applied).to.equal(5);
    },

  'a truncated log without a covering snapshot or the records: the replica keeps its votes and fetches the state from a peer':
    async () => {
      for (const through of [undefined, 1]) {
        const disk = await diskAfter(async (directory) => {
          if (through !== undefined) await addSnapshot(directory, through);
          await directory.log.append([floorRecord(4), ...decided(4), vote(7)]);
        });
        const { applied, floor, replica } = await recoveredFrom(disk);
        expect([applied, floor]).to.deep.equal([through, 4]);
        expect(replica.engine.peer.openInstances().map(([slot]) => slot)).to.deep.equal([7]);
      }
    },

  'the same on a replica without peers: the start is refused': async () => {
    const disk = await aloneWith(async (directory) => {
      await directory.log.append([floorRecord(4), ...decided(4)]);
    });
    const { message } = await rejection(recoveredFrom(disk, { memberCount: 1 }), StorageDamage);
    expect(message).to.include('through 3');
  },

  'a damaged snapshot, and an older one with the log after it: the older one is loaded, and the damaged one is deleted':
    async () => {
      const disk = await diskAfter(async (directory) => {
        await addSnapshot(directory, 1);
        await addSlots(directory, 2, 5);
        await addSnapshot(directory, 4);
      });
      damageSnapshot(disk, 4);
      const { applied, sessionsOpened, directory } = await recoveredFrom(disk);
      expect([applied, sessionsOpened]).to.deep.equal([5, 6]);
      // A listed snapshot would allow the deletion of the segments it covers, which hold the only copy.
      expect(directory.snapshots.list().map(({ through }) => through)).to.deep.equal([1]);
    },

  'a damaged snapshot, and nothing else that covers its slots: the snapshot is deleted; the replica keeps its votes and fetches the state from a peer':
    async () => {
      const disk = await withSnapshotAlone();
      damageSnapshot(disk, 3);
      const { applied, floor, directory } = await recoveredFrom(disk);
      expect([applied, floor]).to.deep.equal([undefined, 4]);
      expect(directory.snapshots.list()).to.deep.equal([]);
      const alone = await aloneWith(async (directory) => {
        await addSnapshot(directory, 3);
        await directory.log.append([floorRecord(4)]);
      });
      damageSnapshot(alone, 3);
      await rejection(recoveredFrom(alone, { memberCount: 1 }), StorageDamage);
      expect(await namesOn(alone, /^snapshot/), 'the only copy is kept').to.have.length(1);
    },

  'a quarantine marker: the start is refused': async () => {
    await refused(await suspectDisk(), 'slot 2', '--rebuild');
  },

  'a quarantine marker, and `--rebuild`: the snapshots are deleted; the replica keeps its votes and fetches the state from a peer':
    async () => {
      const disk = await suspectDisk();
      const { applied, floor, replica } = await recoveredFrom(disk, { rebuild: true });
      expect([applied, floor]).to.deep.equal([undefined, 4]);
      expect(replica.engine.peer.openInstances().map(([slot]) => slot)).to.deep.equal([7]);
      expect(await namesOn(disk, /^snapshot/)).to.deep.equal([]);
      await refused(disk, '--rebuild');
    },

  'a quarantine marker, `--rebuild`, and a log from slot 0: the whole log is applied, and the marker is deleted':
    async () => {
      const disk = await diskAfter(async (directory) => {
        await addSlots(directory, 0, 5);
        await directory.quarantine.set(2);
      });
      expect((await recoveredFrom(disk, { rebuild: true })).applied).to.equal(5);
      expect((await recoveredFrom(disk)).applied).to.equal(5);
    },

  'a quarantine marker that is damaged or has no slot: the start is refused': async () => {
    const damaged = await suspectDisk();
    for (const bit of [1, 2]) damaged.flipBit('suspect', 5, bit);
    await refused(damaged, 'suspect', 'checksum');
    const strange = await suspectDisk();
    await writeChecksummedFile(strange, 'suspect', { since: 'long ago' });
    await refused(strange, 'suspect', 'does not specify a slot');
  },

  '`--rebuild` on a replica without peers: the start is refused, and nothing is deleted': async () => {
    const disk = await aloneWith((directory) => addSnapshot(directory, 3));
    await rejection(recoveredFrom(disk, { memberCount: 1, rebuild: true }), StorageDamage);
    expect((await recoveredFrom(disk, { memberCount: 1 })).applied).to.equal(3);
  },
};
