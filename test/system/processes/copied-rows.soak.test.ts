import { closeSync, openSync, readFileSync, writeSync } from 'node:fs';
import { join } from 'node:path';
import { expect } from 'chai';
import { put } from '../../api/etcd/etcd-client.js';
import { laggingCluster, type LaggingCluster } from './lagging-cluster.js';

// The rules are tested in sim/copied-rows. These cases kill a process during a copy, and damage a file of LMDB.
describe('a replica that copies the state file of a peer', () => {
  let cluster: LaggingCluster;
  beforeEach(async () => {
    cluster = await laggingCluster();
    await cluster.leaveBehind();
    await cluster.dropBacklogs();
  });
  afterEach(() => cluster.close());

  /** Flips a bit in the value of a key. */
  function damage(id: number, name: string, keyNumber: number) {
    const path = join(cluster.path, String(id), name);
    const content = readFileSync(path);
    const start = `<${keyNumber}>${keyNumber}${keyNumber}`;
    expect(content.includes(start)).to.equal(true);
    const file = openSync(path, 'r+');
    for (let at = content.indexOf(start); at >= 0; at = content.indexOf(start, at + 1))
      writeSync(file, '=', at);
    closeSync(file);
  }

  async function expectSnapshot() {
    await cluster.untilLogged(3, 'snapshot-installed');
    expect(cluster.logOf(3)).to.include('snapshot-transfer-failed').and.not.include('state-file-copied');
    await cluster.expectEveryWrite();
  }

  it('begins again after it is killed, and finishes under constant writes', async () => {
    await cluster.beginCopy();
    await cluster.kill([3]);
    expect(cluster.logOf(3)).to.not.include('snapshot-installed');
    await cluster.launch(3);
    for (let count = 0; count < 20_000 && !cluster.logOf(3).includes('snapshot-installed'); count += 1)
      await cluster.client(1).put(put(`during/${count % 50}`, 'x'.repeat(4000)));
    expect(cluster.logOf(3)).to.include('state-file-copied');
    await cluster.expectEveryWrite();
  });

  it('fetches a snapshot from another peer if a bit flips in the file of the sender', async () => {
    await cluster.kill([1]);
    damage(2, cluster.stateFileOf(2, /^state-\d+$/)!, 151);
    await cluster.launch(3);
    await cluster.untilLogged(2, 'wrong checksum');
    await cluster.launch(1);
    await cluster.untilLogged(2, 'snapshot-installed');
    await expectSnapshot();
  });
});
