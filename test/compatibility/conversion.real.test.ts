import { setTimeout as sleep } from 'node:timers/promises';
import { expect } from 'chai';
import { readOnlyDisk } from '../../src/nodejs/disk.js';
import { openStore } from '../../src/state/mvcc/disk/counters.js';
import { Leases } from '../../src/state/mvcc/leases.js';
import { StateFiles } from '../../src/storage/state-files.js';
import { temporaryDirectory } from '../processes/temporary-directory.js';
import { readClusterFixture } from './cluster-fixture.js';
import { expectContents } from './contents.js';
import { current } from './software.js';

/** The number of keys with a summary in the state file of a stopped replica, and of all keys. */
async function convertedKeys(directory: string) {
  const disk = readOnlyDisk(directory);
  const files = new StateFiles(disk, await disk.list());
  try {
    const { stored, keyCount } = openStore((await files.open(files.found[0]!)).table, new Leases());
    const spans = stored!.counts?.spans.filter(({ isSummarized }) => isSummarized);
    return { converted: spans?.reduce((sum, span) => sum + span.keyCount, 0), keyCount };
  } finally {
    await files.close();
  }
}

describe('the state files of a cluster from before state version 12', () => {
  it('stay as they are while the version is held, and then convert although the replicas are killed', async () => {
    const directory = await temporaryDirectory();
    const { cluster, contents } = await readClusterFixture('format-11', 'omnipaxos', directory.path);
    /** Small commits make the conversion last. */
    async function run(memory: string, ms: number, ...flags: string[]) {
      await cluster.start(current, cluster.ids, '--state-memory-bytes', memory, ...flags);
      if (flags.length === 0) await cluster.untilUpgraded();
      await sleep(ms);
      await expectContents(cluster, current, contents);
      await cluster.stop('SIGKILL');
      return convertedKeys(cluster.dataOf(1));
    }
    try {
      expect(await run('16KiB', 1000, '--hold-state-version')).to.include({ converted: undefined });
      let file = await run('16KiB', 1500);
      for (let round = 0; round < 10 && !file.converted; round += 1) file = await run('16KiB', 1500);
      expect(file.converted).to.be.within(1, file.keyCount - 1);
      for (let round = 0; round < 10 && file.converted !== file.keyCount; round += 1)
        file = await run('32MiB', 1500);
      expect(file.converted).to.equal(file.keyCount);
    } finally {
      await cluster.stop('SIGKILL');
      await directory.remove();
    }
  });
});
