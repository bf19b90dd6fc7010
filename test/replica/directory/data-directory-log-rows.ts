import { expect } from 'chai';
import { DirectoryMismatch } from '../../../src/replica/directory/identity.js';
import { pinRecord } from '../../../src/replica/directory/peer-records.js';
import { incarnation, replicaId } from '../../../src/replicated-log/ids.js';
import { sectorBytes, type SimulatedDisk } from '../../../src/sim/disk/disk.js';
import { readChecksummedFile, writeChecksummedFile } from '../../../src/storage/checksummed-file.js';
import { StorageDamage } from '../../../src/storage/errors.js';
import { frameHeaderBytes } from '../../../src/storage/wal/frame.js';
import { logRecord } from '../../../src/storage/wal/record.js';
import { reserveName, segmentName, temporaryName } from '../../../src/storage/wal/segment-names.js';
import {
  addSlots,
  addSnapshot,
  diskAfter,
  emptyDisk,
  floorRecord,
  openOn,
  recoveredFrom,
  expectedIdentity,
} from '../../support/data-directories.js';
import { membersOf } from '../../support/registries.js';
import { rejection } from '../../support/rejection.js';

const segment = segmentName(1);

async function put(disk: SimulatedDisk, name: string, content = 'something'): Promise<void> {
  const file = await disk.open(name, { create: true });
  await file.write(0, Buffer.from(content));
  await file.close();
}

const namesOn = async (disk: SimulatedDisk, pattern: RegExp): Promise<string[]> =>
  (await disk.list()).filter((name) => pattern.test(name));

/** The content of the identity file. */
const identityOn = async (disk: SimulatedDisk): Promise<Record<string, unknown>> =>
  (await readChecksummedFile(disk, 'identity')) as Record<string, unknown>;

async function changeIdentity(disk: SimulatedDisk, changes: Record<string, unknown>): Promise<void> {
  await writeChecksummedFile(disk, 'identity', { ...(await identityOn(disk)), ...changes });
}

/** Initializes a directory and closes it. */
async function initializedOn(disk: SimulatedDisk): Promise<string> {
  const { log, recovered, directoryId } = await openOn(disk);
  await log.close();
  expect(recovered.records).to.deep.equal([]);
  expect(recovered.lastLsn).to.equal(0);
  expect((await identityOn(disk))['phase']).to.equal('born');
  return directoryId;
}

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

/** Tests for the rows of docs/internals/durability.md on initialization, identities and logs. */
export const identityAndLogRows: Record<string, () => Promise<void>> = {
  'an empty directory: the directory is initialized': async () => {
    await initializedOn(emptyDisk());
  },

  'only a temporary identity file: the directory is initialized': async () => {
    const disk = emptyDisk();
    await put(disk, 'identity.tmp');
    await initializedOn(disk);
  },

  'an identity in phase `being-born`, and any of the other files: all other files are deleted, and the directory is initialized with a new id':
    async () => {
      const whole = await sixSlots();
      const files = (await whole.list()).filter((name) => name !== 'identity');
      for (let kept = 0; kept < 2 ** files.length; kept += 1) {
        const disk = whole.clone();
        await changeIdentity(disk, { phase: 'being-born' });
        for (const [index, name] of files.entries()) if ((kept & (1 << index)) === 0) disk.removeFile(name);
        const { directoryId } = await identityOn(disk);
        expect(await initializedOn(disk)).to.not.equal(directoryId);
      }
    },

  'an identity in phase `being-restored`: the start is refused': async () => {
    const disk = await withSnapshot();
    await changeIdentity(disk, { phase: 'being-restored' });
    const { message } = await rejection(openOn(disk), DirectoryMismatch);
    expect(message).to.include('restore').and.to.include('interrupted');
  },

  'files, but no identity: the start is refused': async () => {
    const disk = await sixSlots();
    disk.removeFile('identity');
    await refused(disk, 'identity', 'it is missing', segment);
  },

  'an identity with a flipped bit: the bit is corrected, and the replica starts': async () => {
    const whole = await sixSlots();
    for (let byte = 0; byte < whole.fileContent('identity').length; byte += 37) {
      const disk = whole.clone();
      disk.flipBit('identity', byte, byte % 8);
      expect((await recoveredFrom(disk)).applied).to.equal(5);
    }
  },

  'an identity with any other change: the start is refused': async () => {
    const whole = await sixSlots();
    for (let byte = 0; byte < whole.fileContent('identity').length; byte += 37) {
      const disk = whole.clone();
      for (const bit of [0, 4]) disk.flipBit('identity', byte, bit);
      await refused(disk, 'identity', 'checksum');
    }
  },

  'an identity of another format version: the start is refused with both versions': async () => {
    const disk = await sixSlots();
    await changeIdentity(disk, { formatVersion: 3 });
    await refused(disk, 'format version is 3', 'format versions up to 2');
  },

  'an identity of another replica, cluster, engine, member list or session parameters: the start is refused with both values':
    async () => {
      const disk = await sixSlots();
      const { sessionParameters } = expectedIdentity();
      for (const [changes, ...texts] of [
        [{ replica: replicaId(2) }, 'replica 1', 'replica 2'],
        [{ clusterId: 'another' }, 'cluster derived', 'cluster another'],
        [{ engine: 'other' }, 'paxos', 'other'],
        [{ members: membersOf(5) }, 'members are 1, 2, 3, not 1, 2, 3, 4, 5'],
        [{ sessionParameters: { ...sessionParameters, sequenceWindow: 7 } }, 'window 1024', 'window 7'],
      ] as const) {
        const attempt = openOn(disk, { expected: expectedIdentity(3, changes) });
        const { message } = await rejection(attempt, DirectoryMismatch);
        for (const text of texts) expect(message).to.include(text);
      }
      const moved = membersOf(3).map(({ id }) => ({ id, address: `elsewhere:${7200 + id}` }));
      await openOn(disk, { expected: expectedIdentity(3, { members: moved }) });
    },

  'a complete identity, but no log: the start is refused': async () => {
    const disk = await sixSlots();
    for (const name of await namesOn(disk, /^log-/)) disk.removeFile(name);
    await refused(disk, 'no segment in use');
  },

  'the log of another directory: the start is refused with both ids': async () => {
    const disk = await sixSlots();
    await changeIdentity(disk, { directoryId: '0123456789abcdef0123456789abcdef' });
    await refused(disk, 'not to directory 0123456789abcdef0123456789abcdef');
  },

  'a log with a torn last frame: the frame is removed, and the replica starts': async () => {
    const disk = await diskAfter(async (directory) => {
      await addSlots(directory, 0, 4);
      const { directoryId } = directory;
      const payload = Buffer.alloc(1000, 7);
      await directory.log.append([logRecord('vote', { slot: 5, round: 1, replica: 2, payload })]);
      expect(directoryId).to.equal(directory.directoryId);
    });
    disk.overwrite(segment, 7 * sectorBytes, new Uint8Array(sectorBytes));
    const { applied, directory } = await recoveredFrom(disk);
    expect(applied).to.equal(4);
    expect(directory.recovered.lastLsn).to.equal(5);
  },

  'a log with a damaged last frame: the start is refused': async () => {
    const disk = await sixSlots();
    disk.flipBit(segment, 6 * sectorBytes + frameHeaderBytes + 9, 0);
    await refused(disk, 'frame 6', 'must not vote again');
  },

  'a log with a damaged earlier frame whose slots are known: the replica starts, but abstains from votes through the last of these slots until it has learned them':
    async () => {
      const disk = await sixSlots();
      disk.flipBit(segment, 3 * sectorBytes + frameHeaderBytes + 9, 0);
      const { applied, replica, unavailableReason: trouble } = await recoveredFrom(disk);
      expect(applied).to.equal(1);
      expect(replica.engine.peer.abstention).to.deep.equal({ first: 2, last: 2 });
      expect(trouble).to.include('slots 2 to 2');
    },

  'a log with a damaged earlier frame whose slots are unknown: the start is refused': async () => {
    for (const damage of [
      async () => {
        const disk = await sixSlots();
        for (const bit of [0, 1]) disk.flipBit(segment, 3 * sectorBytes + 20, bit);
        return disk;
      },
      async () => {
        const disk = await diskAfter(async (directory) => {
          await addSlots(directory, 0, 1);
          const pin = pinRecord({ replica: replicaId(2), incarnation: incarnation('process-2') });
          await directory.log.append([pin]);
          await addSlots(directory, 2, 3);
        });
        disk.flipBit(segment, 3 * sectorBytes + frameHeaderBytes + 9, 0);
        return disk;
      },
    ]) {
      await refused(await damage(), segment, 'must not vote again');
    }
  },

  'temporary files of any kind: they are deleted, or ignored until they are overwritten': async () => {
    const disk = await withSnapshot();
    const leftovers = [
      'identity.tmp',
      'suspect.tmp',
      temporaryName(segmentName(99)),
      temporaryName(reserveName(1)),
      'snapshot-0000000000000009.1.tmp',
    ];
    for (const name of leftovers) await put(disk, name);
    expect((await recoveredFrom(disk)).applied).to.equal(5);
    expect(await namesOn(disk, /(tmp|temporary)$/)).to.deep.equal(['identity.tmp', 'suspect.tmp']);
  },
};
