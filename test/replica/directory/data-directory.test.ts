import { expect } from 'chai';
import { QuarantineMarker } from '../../../src/replica/directory/quarantine.js';
import {
  emptyDisk,
  openOn,
  recoveredFrom,
  stateThrough,
  expectedIdentity,
} from '../../support/data-directories.js';
import { identityAndLogRows } from './data-directory-log-rows.js';
import { snapshotRows } from './data-directory-snapshot-rows.js';
import { recoveryRows } from './durability-page.js';

const rows = { ...identityAndLogRows, ...snapshotRows };

describe('a data directory', () => {
  it('has a test for each row of the recovery table', () => {
    expect(Object.keys(rows)).to.have.members(recoveryRows());
  });

  describe('found in a state of the recovery table', () => {
    for (const [title, run] of Object.entries(rows)) it(title, run);
  });

  it('keeps the cluster id that it was initialized with, given or derived', async () => {
    for (const [clusterId, expected] of [
      [undefined, 'derived'],
      ['given', 'given'],
    ] as const) {
      const disk = emptyDisk();
      const wanted = expectedIdentity(3, { clusterId });
      for (let start = 1; start <= 3; start += 1) {
        const directory = await openOn(disk, { expected: start === 1 ? wanted : expectedIdentity() });
        expect(directory.clusterId).to.equal(expected);
        expect(directory.log.bootCounter).to.equal(start);
        await directory.log.close();
      }
    }
  });

  it('is quarantined from the time the marker is set until it is cleared', async () => {
    const disk = emptyDisk();
    const mark = await QuarantineMarker.read(disk);
    expect(mark.sinceSlot).to.equal(undefined);
    await mark.clear();
    await mark.set(2048);
    expect((await QuarantineMarker.read(disk.crash('nothing'))).sinceSlot).to.equal(2048);
  });

  it('sets and clears its marker in the order of the calls, also if they overlap', async () => {
    const disk = emptyDisk();
    const mark = await QuarantineMarker.read(disk);
    const slots = async () => [mark.sinceSlot, (await QuarantineMarker.read(disk)).sinceSlot];
    await Promise.all([mark.set(1024), mark.clear()]);
    expect(await slots()).to.deep.equal([undefined, undefined]);
    await mark.set(2048);
    await Promise.all([mark.clear(), mark.clear(), mark.set(4096)]);
    expect(await slots()).to.deep.equal([4096, 4096]);
  });

  it('initialized from a snapshot has its state, and a log that starts after it', async () => {
    const disk = emptyDisk();
    const directory = await openOn(disk, { initialSnapshot: stateThrough(5).snapshot() });
    await directory.log.close();
    const { applied, floor, sessionsOpened } = await recoveredFrom(disk);
    expect([applied, floor, sessionsOpened]).to.deep.equal([5, 6, 6]);
  });
});
