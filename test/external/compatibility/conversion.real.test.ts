import { setTimeout as sleep } from 'node:timers/promises';
import { expect } from 'chai';
import { temporaryDirectory } from '../../system/processes/temporary-directory.js';
import { readClusterFixture } from './cluster-fixture.js';
import { expectContents } from './contents.js';
import { current } from './software.js';
import { stoppedFile } from './stopped-file.js';

describe('the state files of a cluster from before state version 12', () => {
  it('convert although the replicas are killed', async () => {
    const directory = await temporaryDirectory();
    const { cluster, contents } = await readClusterFixture('release-2d765efa', 'omnipaxos', directory.path);
    /** Small commits make the conversion last. */
    async function run(memory: string, ms: number) {
      await cluster.start(current, cluster.ids, '--state-memory-bytes', memory);
      await cluster.finishUpgrade();
      await sleep(ms);
      await expectContents(cluster, current, contents);
      await cluster.stop('SIGKILL');
      return stoppedFile(cluster.dataOf(1));
    }
    try {
      expect(await stoppedFile(cluster.dataOf(1))).to.include({ converted: undefined });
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

describe('the state files of a cluster that was killed during a deferred deletion', () => {
  it('show none of the keys, and receive the other tombstones although the replicas are killed again', async () => {
    const directory = await temporaryDirectory();
    const { cluster, contents } = await readClusterFixture('release-960a6d5d', 'omnipaxos', directory.path);
    try {
      const deletions = [(await stoppedFile(cluster.dataOf(1))).deletions];
      // The first run has small commits, so it cannot finish.
      for (let memory = '64KiB'; deletions.at(-1) === 1 && deletions.length < 12; memory = '32MiB') {
        await cluster.start(current, cluster.ids, '--state-memory-bytes', memory);
        await expectContents(cluster, current, contents);
        await cluster.stop('SIGKILL');
        deletions.push((await stoppedFile(cluster.dataOf(1))).deletions);
      }
      expect(deletions.join('')).to.match(/^11+0$/);
    } finally {
      await cluster.stop('SIGKILL');
      await directory.remove();
    }
  });
});
