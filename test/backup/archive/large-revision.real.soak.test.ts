import { expect } from 'chai';
import { join } from 'node:path';
import { peerAddressOf } from '../../../src/server/addresses.js';
import { Archive } from '../../../src/backup/archive/archive.js';
import { EtcdClient, put, puts, remove, txn } from '../../api/etcd/etcd-client.js';
import { RunningCommand } from '../../system/processes/command.js';
import { temporaryDirectory } from '../../system/processes/temporary-directory.js';
import { freePorts } from '../../support/free-ports.js';
import { hangLimitMs } from '../../support/run-settings.js';
import { archivedThrough } from './archived-cluster.js';

const [transactions, keysEach] = [160, 5000];

describe('an archiving replica with a heap of 256 MiB', () => {
  it('archives the deletion of 800,000 keys', async () => {
    const temporary = await temporaryDirectory();
    const directory = join(temporary.path, 'backups');
    const [port] = await freePorts(1);
    const address = `127.0.0.1:${port}`;
    const peers = `1=${peerAddressOf(address)}`;
    const place = ['--id', '1', '--peers', peers, '--data-dir', join(temporary.path, 'data')];
    const flags = ['--max-txn-ops', `${keysEach}`, '--backup-dir', directory, '--backup-archive'];
    const replica = new RunningCommand(['serve', ...place, ...flags], {
      NODE_OPTIONS: '--max-old-space-size=256',
    });
    const client = new EtcdClient(address);
    try {
      await archivedThrough(directory, 1);
      for (let count = 0; count < transactions; count += 1)
        await client.txn(
          txn(
            [],
            Array.from({ length: keysEach }, (_, index) => puts(`a/${count}/${index}`, '')),
          ),
        );
      await client.deleteRange(remove('a/', 'a0'));
      const revision = Number((await client.put(put('last', ''))).header!.revision);
      await archivedThrough(directory, revision);
      expect(replica.stderr).not.to.include('archive-gap');
      const { file } = (await (await Archive.open(directory)).find({ revision }))!;
      let deletions = 0;
      await file.readChanges(async (changes) => {
        for await (const { version } of changes) deletions += Number(version === 0);
      });
      expect(deletions).to.equal(transactions * keysEach);
    } finally {
      client.close();
      await replica.stop();
      await temporary.remove();
    }
  }).timeout(10 * hangLimitMs);
});
