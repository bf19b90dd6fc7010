import { expect } from 'chai';
import { mkdir, readdir, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { KVService } from '../../gen/etcdserverpb/rpc.js';
import { loadSnapshot } from '../../src/backup/restore/load.js';
import { silentLogger } from '../../src/runtime/logger.js';
import { startReplica } from '../../src/server/start-replica.js';
import { put } from '../api/etcd/etcd-client.js';
import { temporaryDirectory } from '../system/processes/temporary-directory.js';
import { untilAllServe } from '../support/all-serve.js';
import { freePorts } from '../support/free-ports.js';
import { Groups } from '../support/groups.js';
import { startLocalCluster } from '../support/local-cluster.js';
import { hangLimitMs } from '../support/run-settings.js';
import { until } from '../support/until.js';
import { callAt } from '../support/users.js';

describe('scheduled backups', () => {
  it('are left to group 1 by a replica of another group, which logs that and serves', async () => {
    let path = '';
    const notified: number[] = [];
    const prepare = (directory: string) => Promise.resolve(void (path = directory));
    const optionsOf = (group: number) => ({
      backups: { directory: join(path, `backups-${group}`) },
      logger: {
        ...silentLogger,
        warn: (event: string) => {
          if (event === 'backup-not-responsible') notified.push(group);
        },
      },
    });
    await Groups.with({ groups: 2, prepare, optionsOf }, async (groups) => {
      await groups.join(2);
      await until('group 2 logs it', hangLimitMs, () => notified.at(0));
      await callAt(groups.endpoints(2)[0]!)(KVService.put, put('key', 'value'));
      expect(notified).to.deep.equal([2]);
    });
  });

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
      expect(state.versions.get('k')!.value).to.have.lengthOf(1e6);
    }
    await parent.remove();
  });

  it('of a cluster that has lost its data do not displace those that have it', async () => {
    const parent = await temporaryDirectory();
    const directory = join(parent.path, 'backups');
    const [port] = await freePorts(1);
    const listed = async () =>
      (await readdir(directory).catch(() => [])).filter((name) => name.endsWith('.db'));
    /** Runs the same command line on a new disk, until it has saved three backups after a write. */
    const runOn = async (disk: string) => {
      const replica = await startReplica({
        ...{
          id: 1,
          peers: [{ id: 1, address: `127.0.0.1:${port!}` }],
          dataDirectory: join(parent.path, disk),
        },
        backups: { directory, intervalMs: 100, keep: 1 },
      });
      try {
        await untilAllServe([replica]);
        await callAt(replica.address)(KVService.put, put('disk', disk));
        const seen = new Set(await listed());
        const { size } = seen;
        await until('three backups are saved', hangLimitMs, async () => {
          for (const name of await listed()) seen.add(name);
          return seen.size >= size + 3 || undefined;
        });
      } finally {
        await replica.close();
      }
    };
    await runOn('lost');
    await runOn('new');
    const disks = [];
    for (const name of (await listed()).sort())
      disks.push((await loadSnapshot({ path: join(directory, name) }, [])).state.versions.get('disk')!.value);
    expect(disks).to.deep.equal(['lost', 'new']);
    await parent.remove();
  });
});
