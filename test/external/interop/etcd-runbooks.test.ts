import { expect } from 'chai';
import { readdir, rename, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { KVService } from '../../../gen/etcdserverpb/rpc.js';
import { defaultRevisionBump } from '../../../src/state/limits.js';
import { range } from '../../api/etcd/etcd-client.js';
import { etcdctl } from '../differential/servers.js';
import { temporaryDirectory, type TemporaryDirectory } from '../../system/processes/temporary-directory.js';
import { etcdMembers, programOf, runProgram } from '../../support/etcd-members.js';
import { stopProcesses, TestProcess } from '../../support/process.js';
import { callAt } from '../../support/users.js';

describe("etcd's runbooks", () => {
  let directory: TemporaryDirectory;
  const path = (...names: string[]) => join(directory.path, ...names);

  beforeEach(async () => (directory = await temporaryDirectory()));
  afterEach(async () => {
    await stopProcesses();
    await directory.remove();
  });

  it('restore a member by replacing member/, beside other files', async () => {
    const cluster = await etcdMembers('synod', directory.path, 1);
    const data = cluster.directoryOf(0);
    await cluster.start();
    await etcdctl(cluster.address, 'put k saved');
    await etcdctl(cluster.address, `snapshot save ${path('backup.db')}`);
    await etcdctl(cluster.address, 'put k later');
    await cluster.stop();
    await cluster.restore(path('backup.db'), '--data-dir', path('restored'));
    expect(await readdir(path('restored'))).to.deep.equal(['member']);
    await rm(join(data, 'member'), { recursive: true });
    expect(await readdir(data)).to.deep.equal([]);
    await rename(path('restored', 'member'), join(data, 'member'));
    await writeFile(join(data, 'config'), '');
    await cluster.start();
    expect(await etcdctl(cluster.address, 'get k')).to.equal('k\nsaved\n');
  });

  it('keep etcd from starting as an empty store on a new or a restored member', async () => {
    const cluster = await etcdMembers('synod', directory.path, 1);
    const etcd = await etcdMembers('etcd', directory.path, 1);
    const expectProtected = async () => {
      expect(await etcd.start().then(() => 'etcd serves', String)).to.include(
        'cannot access member directory',
      );
      await cluster.start();
      expect(await etcdctl(cluster.address, 'get k')).to.equal('k\nv\n');
      await cluster.stop();
    };
    await cluster.start();
    await etcdctl(cluster.address, 'put k v');
    await etcdctl(cluster.address, `snapshot save ${path('backup.db')}`);
    await cluster.stop();
    await expectProtected();

    // The pattern leaves hidden files behind.
    for (const removed of ['member/*', 'member']) {
      await runProgram(['sh', '-c', `rm -r "$0"/${removed}`, cluster.directoryOf(0)]);
      await cluster.restore(path('backup.db'));
      await expectProtected();
    }
  });

  it('save and continue the last member of three, and add the others again with the flag still set', async () => {
    const flags = ['--election-timeout=1000'];
    const cluster = await etcdMembers('synod', directory.path, 3, flags);
    const [last, address] = [2, cluster.addresses[2]!];
    const header = async () => (await callAt(address)(KVService.range, range('k'))).header!;
    await cluster.start();
    await etcdctl(address, 'put k v');
    const before = await header();
    await Promise.all([0, 1].map((index) => cluster.daemons[index]!.stop()));

    await etcdctl(address, `snapshot save ${path('last.db')}`);
    const status = [...programOf('etcd', 'etcdutl'), 'snapshot', 'status', '-w', 'json', path('last.db')];
    expect(JSON.parse(await runProgram(status))).to.include({ totalKey: 1 });
    expect(cluster.daemons[last]!.output).to.include('snapshot-may-be-stale');

    await cluster.stop();
    flags.push('--force-new-cluster');
    await cluster.start([last]);
    const forced = await header();
    expect(forced.clusterId).not.to.equal(before.clusterId);
    expect(Number(forced.revision - before.revision)).to.be.above(defaultRevisionBump);
    expect((await etcdctl(address, 'member list')).trim().split('\n')).to.have.length(1);

    for (const index of [0, 1]) {
      const [peer, client] = [cluster.peers[index]!, `http://${cluster.addresses[index]}`];
      await rm(join(cluster.directoryOf(index), 'member'), { recursive: true });
      const added = await etcdctl(address, `member add m${index} --peer-urls ${peer}`);
      const variables = Array.from(added.matchAll(/^(ETCD_\w+)="(.*)"$/gm), ([, name, value]) => [
        name!,
        value!,
      ]);
      const daemon = new TestProcess(
        [
          ...[...programOf('synod', 'etcd'), ...flags, `--data-dir=${cluster.directoryOf(index)}`],
          ...[`--listen-peer-urls=${peer}`, `--listen-client-urls=${client}`],
        ],
        Object.fromEntries(variables) as Record<string, string>,
      );
      const settled = new RegExp(`^synod_voters ${index + 2}$[^]*^synod_voters_settled 1$`, 'm');
      await daemon.until('it votes', async () => settled.test(await cluster.page(last, '/metrics')));
    }

    await cluster.daemons[last]!.stop();
    await cluster.start([last]);
    expect(cluster.daemons[last]!.output).to.include('force-new-cluster-ignored');
    expect((await header()).clusterId).to.equal(forced.clusterId);
    expect((await etcdctl(address, 'member list')).trim().split('\n')).to.have.length(3);
    expect(await etcdctl(cluster.address, 'get k')).to.equal('k\nv\n');
  });
});
