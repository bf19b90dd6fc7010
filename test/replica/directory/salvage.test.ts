import { expect } from 'chai';
import { omnipaxosEngine } from '../../../src/replica/engine/omnipaxos-engine.js';
import { paxosEngine } from '../../../src/replica/engine/paxos-engine.js';
import type { DataDirectory } from '../../../src/replica/directory/data-directory.js';
import { DirectoryMismatch } from '../../../src/replica/directory/identity.js';
import { QuarantineMarker } from '../../../src/replica/directory/quarantine.js';
import { salvageState } from '../../../src/replica/directory/salvage.js';
import { silentLogger } from '../../../src/runtime/logger.js';
import { sectorBytes, type SimulatedDisk } from '../../../src/sim/disk/disk.js';
import { frameHeaderBytes } from '../../../src/storage/wal/frame.js';
import { logRecord, type LogRecord } from '../../../src/storage/wal/record.js';
import { segmentName } from '../../../src/storage/wal/segment-names.js';
import * as omnipaxos from '../../engines/omnipaxos/omnipaxos-directories.js';
import * as paxos from '../../support/data-directories.js';
import { addSnapshot, emptyDisk, floorRecord, stateThrough, vote } from '../../support/data-directories.js';
import { rejection } from '../../support/rejection.js';

const engineOf = (name: string) => (name === 'omnipaxos' ? omnipaxosEngine : paxosEngine);

/** The salvaged state, which must be that after `applied`, and the problems. Nothing on the disk may change. */
async function salvaged(disk: SimulatedDisk): Promise<readonly [number | undefined, readonly string[]]> {
  const content = async () => (await disk.list()).map((name) => [name, disk.fileContent(name)] as const);
  const before = await content();
  const { state, problems } = await salvageState(disk, engineOf, silentLogger);
  expect(await content()).to.deep.equal(before);
  expect(state.digest()).to.deep.equal(stateThrough(state.applied ?? -1).digest());
  return [state.applied, problems];
}

/** Damages the records of a frame; each of the first frames fills one sector. */
const damageFrame = (disk: SimulatedDisk, lsn: number): void =>
  disk.flipBit(segmentName(1), lsn * sectorBytes + frameHeaderBytes + 45, 2);

const engines = [
  { name: 'paxos', addSlots: paxos.addSlots, diskAfter: paxos.diskAfter },
  { name: 'omnipaxos', addSlots: omnipaxos.addSlots, diskAfter: omnipaxos.diskAfter },
] as const;

for (const { name, addSlots, diskAfter } of engines) {
  describe(`salvageState of a directory of ${name}`, () => {
    const after = (through: number, ...more: readonly LogRecord[][]) =>
      diskAfter(async (directory: DataDirectory) => {
        await addSlots(directory, 0, through);
        for (const records of more) await directory.log.append(records);
      });

    it('returns the state after the last decided slot, and not what was only voted for', async () => {
      expect(await salvaged(await after(5, [vote(6)]))).to.deep.equal([5, []]);
    });

    it('returns a snapshot and the decided slots after it', async () => {
      const disk = await diskAfter(async (directory) => {
        await addSnapshot(directory, 3);
        await directory.log.append([floorRecord(4)]);
        await addSlots(directory, 4, 6);
      });
      expect(await salvaged(disk)).to.deep.equal([6, []]);
    });

    it('returns what precedes damage that would refuse the replica', async () => {
      const lastFrame = await after(5);
      damageFrame(lastFrame, 6);
      expect(await salvaged(lastFrame)).to.deep.equal([4, ['its log is damaged at slots 5 to 5']]);
      const header = await after(5);
      for (const byte of [20, 21]) header.flipBit(segmentName(1), 4 * sectorBytes + byte, 1);
      expect(await salvaged(header)).to.deep.equal([2, ['frame 4 of its log is missing or damaged']]);
      const segment = await after(5);
      segment.overwrite(segmentName(1), 0, new Uint8Array(sectorBytes).fill(7));
      expect(await salvaged(segment)).to.deep.equal([5, []]);
    });

    it('reports a quarantine', async () => {
      const disk = await after(2);
      await (await QuarantineMarker.read(disk)).set(2);
      expect(await salvaged(disk)).to.deep.equal([
        2,
        ['its state differed from that of a majority at slot 2'],
      ]);
    });

    it('rejects a directory that is not that of a replica', async () => {
      const { message } = await rejection(
        salvageState(emptyDisk(), engineOf, silentLogger),
        DirectoryMismatch,
      );
      expect(message).to.match(/has no file identity, so it is not a data directory/);
    });
  });
}

describe('salvageState of a directory of omnipaxos', () => {
  it('does not return an entry that a damaged frame replaced', async () => {
    const replacement = logRecord('vote', { slot: 5, round: 2, replica: 3, payload: Buffer.from('another') });
    const disk = await omnipaxos.diskAfter(async (directory) => {
      await omnipaxos.addSlots(directory, 0, 4);
      await directory.log.append([vote(5)]);
      await directory.log.append([logRecord('truncate', { slot: 5, round: 2, replica: 3 }), replacement]);
      await directory.log.append([logRecord('decided-through', { slot: 5 })]);
    });
    damageFrame(disk, 7);
    const [applied, [problem]] = await salvaged(disk);
    expect([applied, problem]).to.deep.equal([
      4,
      'log-0000000001.segment: frame 7 at offset 3584 is damaged, and it holds records that cannot be recovered',
    ]);
  });
});
