import { expect } from 'chai';
import { join } from 'node:path';
import { KVService, LeaseService } from '../../../gen/etcdserverpb/rpc.js';
import { startReplica } from '../../../src/index.js';
import { peerAddressOf } from '../../../src/server/addresses.js';
import { Archive } from '../../../src/backup/archive/archive.js';
import { put, range } from '../../api/etcd/etcd-client.js';
import { etcdAt, eventually } from '../../api/shards/three-groups.js';
import { runCommandLine } from '../../cli/fake-terminal.js';
import { temporaryDirectory, type TemporaryDirectory } from '../../system/processes/temporary-directory.js';
import { untilAllServe } from '../../support/all-serve.js';
import { freePorts } from '../../support/free-ports.js';
import { callAt, loggedIn } from '../../support/users.js';
import { restore } from './archived-cluster.js';
import { enableAuthDuringAbsence, loseDataDirectory, writeAfterShardedBackup } from './incidents.js';

describe('an incident of a cluster with an archive', () => {
  let directory: TemporaryDirectory;
  let archive: string;

  beforeEach(async () => {
    directory = await temporaryDirectory();
    archive = join(directory.path, 'backups');
  });
  afterEach(() => directory.remove());

  it('loses no write of another group after a backup', async () => {
    const counts = [];
    for (const revision of await writeAfterShardedBackup(archive))
      counts.push((await restore(directory.path, archive, '--at-revision', `${revision}`)).field('keys'));
    expect(counts).to.deep.equal(['1', '2', '3']);
  });

  it('keeps authentication and a leased key after a long absence', async () => {
    await enableAuthDuringAbsence(archive, 600);
    const restored = await restore(directory.path, archive, '--at-revision', '3', '--users', 'later');
    await restored.use(async (client, address) => {
      expect(await client.range(range('secret')).catch(String)).to.include('user name is empty');
      const call = await loggedIn(address, 'root');
      const { grantedTTL } = await call(LeaseService.leaseTimeToLive, { ID: 7n, keys: false });
      expect(grantedTTL).to.equal(restored.stderr.includes('TTL of 86400') ? 86_400n : 3600n);
    });
  });

  it('is undone from the archive after the loss of the data directory', () =>
    loseDataDirectory(archive, async (groups, timeMs) => {
      const flags = ['--archive', archive, '--endpoints', groups.endpoints(1).join(), '--yes'];
      const words = ['undo', '', '--allow-empty-prefix', '--to', new Date(timeMs).toISOString(), ...flags];
      const { stderr } = await runCommandLine(words);
      await runCommandLine([...words, '--history', /--history (\w+)/.exec(stderr)![1]!]);
      const { kvs } = await etcdAt(groups)(1).range(range('\0', '\0'));
      expect(kvs.map(({ value }) => String(value))).to.deep.equal(['old', 'old', 'old']);
    }));

  for (const source of ['a moment', 'a file'])
    it(`gives the members that restore ${source} one new history, and their own incarnations`, async () => {
      await loseDataDirectory(archive);
      const { backups, histories } = await Archive.open(archive);
      const words =
        source === 'a file' ? [backups[1]!.path, '--ignore-archive'] : [archive, '--at-revision', '6'];
      const listens = (await freePorts(3)).map((port) => `127.0.0.1:${port}`);
      const peers = listens.map((listen, index) => ({ id: index + 1, address: peerAddressOf(listen) }));
      const list = peers.map(({ id, address }) => `${id}=${address}`).join();
      const members = [];
      for (const [index, id] of [1, 2, 2, 3].entries()) {
        const dataDirectory = join(directory.path, `${index}`);
        const place = ['--data-dir', dataDirectory, '--id', `${id}`, '--peers', list];
        const { stdout } = await runCommandLine(['snapshot', 'restore', ...words, ...place, '--json']);
        const { clusterId } = JSON.parse(stdout) as { clusterId: string };
        members.push({ id, peers, listen: listens[id - 1]!, dataDirectory, clusterId });
      }
      const discarded = await startReplica(members.splice(1, 1)[0]);
      const { incarnation } = discarded.status();
      await discarded.close();
      const replicas = await Promise.all(members.map((member) => startReplica(member)));
      const reported = (field: 'historyId' | 'parentHistoryId' | 'incarnation') => [
        ...new Set(replicas.map((replica) => replica.status()[field])),
      ];
      try {
        await untilAllServe(replicas);
        await callAt(listens[0]!)(KVService.put, put('new', 'x'));
        await eventually('all have the write', () => !reported('historyId').includes(undefined));
        expect(reported('historyId')).to.have.length(1).and.not.include(histories[1]!.id);
        expect(reported('parentHistoryId')).to.deep.equal([histories[1]!.id]);
        expect(reported('incarnation')).to.have.length(3).and.not.include(incarnation);
      } finally {
        await Promise.all(replicas.map((replica) => replica.close()));
      }
    });
});
