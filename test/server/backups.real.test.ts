import { expect } from 'chai';
import { mkdir, readdir, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { KVService } from '../../gen/etcdserverpb/rpc.js';
import { loadSnapshot } from '../../src/server/snapshot-load.js';
import { put } from '../api/etcd/etcd-client.js';
import { temporaryDirectory } from '../processes/temporary-directory.js';
import { startLocalCluster } from '../support/local-cluster.js';
import { hangLimitMs } from '../support/run-settings.js';
import { until } from '../support/until.js';
import { callAt } from '../support/users.js';

describe('scheduled backups', () => {
  it('report a failure, recover, keep the newest files, and leave other files alone', async () => {
    const parent = await temporaryDirectory();
    const directory = join(parent.path, 'backups');
    await writeFile(directory, 'a file is in the way');
    const cluster = await startLocalCluster(1, { backups: { directory, intervalMs: 100, keep: 2 } });
    const address = cluster.endpoints[0]!;
    const above = (name: string, least: number) =>
      until(`${name} is above ${least}`, hangLimitMs, async () => {
        const page = await (await fetch(`http://${address}/metrics`)).text();
        const value = Number(new RegExp(`^${name} (.*)`, 'm').exec(page)?.[1]);
        return value > least ? value : undefined;
      });
    try {
      await above('synod_backup_failures_total', 0);
      await callAt(address)(KVService.put, put('k', 'v'.repeat(1e6)));
      await rm(directory);
      await mkdir(directory, { recursive: true });
      await writeFile(join(directory, 'manual.db'), '');
      for (let count = 0, seconds = 0; count < 4; count += 1)
        seconds = await above('synod_backup_timestamp_seconds', seconds);
    } finally {
      await cluster.close();
    }
    const [other, ...backups] = (await readdir(directory)).sort();
    expect([other, backups.length]).to.deep.equal(['manual.db', 2]);
    for (const name of backups) {
      const { state } = await loadSnapshot({ path: join(directory, name) }, []);
      expect(state.versions!.get('k')!.value).to.have.lengthOf(1e6);
    }
    await parent.remove();
  });
});
