import { expect } from 'chai';
import { createHash } from 'node:crypto';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import {
  AlarmRequest_AlarmAction as AlarmAction,
  AlarmType,
  DowngradeRequest_DowngradeAction as DowngradeAction,
  MaintenanceService,
} from '../../../gen/etcdserverpb/rpc.js';
import { hashToken } from '../../../src/api/access/policy.js';
import { startReplica } from '../../../src/server/start-replica.js';
import { restoreSnapshot } from '../../../src/backup/restore/restore.js';
import { startLocalCluster, type LocalCluster } from '../../support/local-cluster.js';
import { hangLimitMs } from '../../support/run-settings.js';
import { until } from '../../support/until.js';
import { EtcdClient, failure, put, puts, range, remove, removes, txn } from './etcd-client.js';

const future = 'OUT_OF_RANGE etcdserver: mvcc: required revision is a future revision';
const compacted = 'OUT_OF_RANGE etcdserver: mvcc: required revision has been compacted';

for (const engine of ['omnipaxos', 'paxos'] as const) {
  describe(`the operators of etcd are served with ${engine}`, () => {
    let cluster: LocalCluster;
    let clients: readonly EtcdClient[];
    let client: EtcdClient;

    before(async () => {
      cluster = await startLocalCluster(3, { engine });
      clients = cluster.endpoints.map((endpoint) => new EtcdClient(endpoint));
      client = clients[0]!;
    });
    after(async () => {
      for (const each of clients) each.close();
      await cluster.close();
    });

    it('with the status of each replica and one leader', async () => {
      await client.put(put('a', '1'));
      const members = (await client.memberList({ linearizable: true })).members.map(({ ID }) => ID);
      await until('all replicas name one leader', hangLimitMs, async () => {
        const leaders = await Promise.all(clients.map(async (each) => (await each.status({})).leader));
        return new Set(leaders).size === 1 && members.includes(leaders[0]!) ? true : undefined;
      });
      for (const [index, each] of clients.entries()) {
        const answer = await each.status({});
        expect(answer.header!.memberId).to.equal(members[index]);
        expect(answer.version).to.match(/^3\.\d+\.\d+$/);
        expect(answer.errors).to.deep.equal([]);
        expect(answer.raftTerm).to.equal(answer.header!.raftTerm);
        expect([answer.dbSize > 0n, answer.dbSizeInUse > 0n]).to.deep.equal([true, true]);
        expect(answer.raftAppliedIndex > 0n && answer.raftAppliedIndex <= answer.raftIndex).to.equal(true);
      }
    });

    it('with members at the addresses for clients', async () => {
      const { header, members } = await clients[1]!.memberList({ linearizable: false });
      expect(members.map(({ name }) => name)).to.deep.equal(['replica-1', 'replica-2', 'replica-3']);
      expect(members.flatMap(({ clientURLs }) => clientURLs)).to.deep.equal(
        cluster.endpoints.map((endpoint) => `http://${endpoint}`),
      );
      expect(members[1]!.ID).to.equal(header!.memberId);
    });

    it('with equal hashes for equal revisions', async () => {
      for (const value of ['1', '2', '3']) await client.txn(txn([], [puts('h', value), puts('i', value)]));
      await client.txn(txn([], [removes('i')]));
      const { header } = await client.compact({
        revision: (await client.put(put('h', '4'))).header!.revision - 2n,
        physical: false,
      });
      const last = header!.revision;
      // Later writes do not change the hash of an earlier revision.
      const hashes = async (revision: bigint): Promise<readonly string[]> =>
        Promise.all(
          clients.map(async (each) => {
            // Ends when the replica has applied every write so far.
            await each.range(range('h'));
            const answer = await each.hashKv({ revision });
            return `${answer.hash} ${answer.compactRevision} ${answer.hashRevision}`;
          }),
        );
      const before = await hashes(0n);
      expect(new Set(before).size).to.equal(1);
      expect(before[0]).to.match(new RegExp(` ${last - 2n} ${last}$`));
      await client.put(put('h', '5'));
      await client.deleteRange(remove('h'));
      expect(await hashes(last)).to.deep.equal(before);
      expect(new Set([...(await hashes(0n)), ...(await hashes(last - 1n)), ...before]).size).to.equal(3);
      expect(await failure(client.hashKv({ revision: last + 100n }))).to.equal(future);
      expect(await failure(client.hashKv({ revision: 1n }))).to.equal(compacted);
      expect((await client.hash({})).hash).to.equal((await clients[2]!.hash({})).hash);
    });

    it('with success where nothing is to be done', async () => {
      const get = { action: AlarmAction.GET, memberID: 0n, alarm: AlarmType.NONE };
      expect((await client.alarm(get)).alarms).to.deep.equal([]);
      expect(await client.defragment({})).to.deep.equal({ header: undefined });
      const { leader } = await client.status({});
      await client.moveLeader({ targetID: leader });
    });

    it('with errors for what is not offered', async () => {
      const { members } = await client.memberList({ linearizable: false });
      const [first] = members;
      const { leader } = await client.status({});
      const other = members.find(({ ID }) => ID !== leader)!;
      const unknown = 'NOT_FOUND etcdserver: member not found';
      const invalidUrls = 'INVALID_ARGUMENT etcdserver: given member URLs are invalid';
      const cases = [
        [client.memberRemove({ ID: 1n }), unknown],
        [client.memberPromote({ ID: 1n }), unknown],
        [
          client.memberPromote({ ID: first!.ID }),
          'FAILED_PRECONDITION etcdserver: can only promote a learner member',
        ],
        [client.memberUpdate({ ID: 1n, peerURLs: ['http://127.0.0.1:1'] }), unknown],
        [client.memberAdd({ peerURLs: [], isLearner: false }), invalidUrls],
        [client.memberAdd({ peerURLs: ['there'], isLearner: false }), invalidUrls],
        [
          client.memberAdd({ peerURLs: first!.peerURLs, isLearner: true }),
          'FAILED_PRECONDITION etcdserver: Peer URLs already exists',
        ],
        [client.moveLeader({ targetID: 1n }), 'FAILED_PRECONDITION etcdserver: bad leader transferee'],
        ...(engine === 'paxos'
          ? ([[client.moveLeader({ targetID: other.ID }), /^UNIMPLEMENTED .* no leader to move/]] as const)
          : []),
        [client.downgrade({ action: DowngradeAction.ENABLE, version: '3.6.0' }), /^UNIMPLEMENTED /],
        [
          client.authenticate({ name: 'a', password: 'b' }),
          'FAILED_PRECONDITION etcdserver: authentication is not enabled',
        ],
      ] as const;
      const answers = await Promise.all(cases.map(([call]) => failure(call)));
      for (const [index, [, expected]] of cases.entries()) {
        const answer = answers[index];
        if (typeof expected === 'string') expect(answer).to.equal(expected);
        else expect(answer).to.match(expected);
      }
      expect((await client.authStatus({})).enabled).to.equal(false);
    });
  });
}

describe('a snapshot for clients of etcd', () => {
  it('ends with its hash, and restores a cluster', async () => {
    const directory = await mkdtemp(join(tmpdir(), 'synod-etcd-'));
    const cluster = await startLocalCluster(1);
    const client = new EtcdClient(cluster.endpoints[0]!);
    try {
      await client.put(put('kept', '\xff'));
      await client.put(put('long', 'x'.repeat(1_400_000)));
      const blobs: Buffer[] = [];
      for await (const { blob } of client.stream(MaintenanceService.snapshot, {})) blobs.push(blob);
      const file = Buffer.concat(blobs);
      // etcdctl accepts no other length.
      expect(file.length % 512).to.equal(32);
      expect(file.subarray(-32)).to.deep.equal(createHash('sha256').update(file.subarray(0, -32)).digest());

      const path = join(directory, 'saved.db');
      await writeFile(path, file);
      const dataDirectory = join(directory, 'restored');
      const peers = [{ id: 1, address: '127.0.0.1:0' }];
      await restoreSnapshot({ path, dataDirectory, id: 1, peers, engine: 'omnipaxos' });
      const replica = await startReplica({ id: 1, peers, dataDirectory });
      const restored = new EtcdClient(replica.address);
      try {
        await until('the replica serves', hangLimitMs, () => replica.serving || undefined);
        const { kvs } = await restored.range(range('\0', '\0'));
        expect(kvs.map(({ key, value }) => [key.toString(), value.length])).to.deep.equal([
          ['kept', 1],
          ['long', 1_400_000],
        ]);
      } finally {
        restored.close();
        await replica.close();
      }
    } finally {
      client.close();
      await cluster.close();
      await rm(directory, { recursive: true });
    }
  });
});

describe('clients of etcd with an access file', () => {
  it('log in with the token of their user as the password', async () => {
    const directory = await mkdtemp(join(tmpdir(), 'synod-etcd-'));
    const access = join(directory, 'access.json');
    const tokenHashes = [Buffer.from(hashToken('secret')).toString('hex')];
    await writeFile(
      access,
      JSON.stringify({
        users: { shop: { roles: ['shop'], tokenHashes } },
        roles: { shop: { read: ['shop/'], write: ['shop/'] } },
      }),
    );
    const cluster = await startLocalCluster(1, { access });
    const [endpoint] = cluster.endpoints;
    const stranger = new EtcdClient(endpoint!);
    try {
      expect((await stranger.authStatus({})).enabled).to.equal(true);
      const wrong = 'INVALID_ARGUMENT etcdserver: authentication failed, invalid user ID or password';
      expect(await failure(stranger.authenticate({ name: 'shop', password: 'x' }))).to.equal(wrong);
      expect(await failure(stranger.authenticate({ name: 'other', password: 'secret' }))).to.equal(wrong);
      const { token } = await stranger.authenticate({ name: 'shop', password: 'secret' });
      const shop = new EtcdClient(endpoint!, { token });
      await shop.put(put('shop/1', 'v'));
      expect(await failure(shop.put(put('other', 'v')))).to.equal(
        'PERMISSION_DENIED etcdserver: permission denied',
      );
      expect(await failure(shop.hash({}))).to.equal('PERMISSION_DENIED etcdserver: permission denied');
      expect((await shop.status({})).errors).to.deep.equal([]);
      shop.close();
      const noUser = 'UNAUTHENTICATED etcdserver: user name is empty';
      expect(await failure(stranger.put(put('shop/1', 'v')))).to.equal(noUser);
      expect(await failure(stranger.status({}))).to.equal(noUser);
    } finally {
      stranger.close();
      await cluster.close();
      await rm(directory, { recursive: true });
    }
  });
});
